//! Reads the parameters that the catalogue lists for a fault. For `bits: u32 = number(1, 10_000)`
//! there, it calls the reader `Parameter::number`, which applies that default and that maximum.
//!
//! After an error a reader returns a substitute, so that the other parameters are checked too, or
//! `None` if there is none.

use super::Validator;
use crate::fault::files::{Operation, PATTERN_BYTES_MAX, Pattern};
use crate::fault::shape::Shape;
use crate::fault::{Fault, FaultName, catalogue};
use crate::parse::raw::RawParameters;
use crate::plan::Plan;
use crate::units::{Bytes, Millis};
use std::fmt::Display;

/// The nemesis switches periodic faults on and off in ticks of about 10 ms.
const DUTY_CYCLE_MS_MIN: u64 = 50;
const NO_MAXIMUM: u64 = u64::MAX;

/// Generates the code that reads each fault of the catalogue.
macro_rules! read_faults {
    (parameters $keys:tt faults {$(
        $name:ident $word:literal
        $({ $($key:ident: $type:ty = $reader:ident($($argument:expr),*)),* $(,)? })? => $row:tt
        $(@$family:ident [$($member:ident $member_word:literal => $member_row:tt)*])*
    )*}) => {
        /// A fault with all its parameters, or the family (such as `@Link` in the catalogue) whose
        /// own code still has to read them.
        pub(super) enum FaultOrFamily {
            Complete(Fault),
            $($($family,)*)*
        }

        impl Validator<'_> {
            /// Takes the parameters that the catalogue lists for the fault out of `raw`.
            pub(super) fn read_catalogue_parameters(
                &mut self,
                path: &str,
                name: FaultName,
                raw: &mut RawParameters,
                plan: &Plan,
            ) -> Option<FaultOrFamily> {
                Some(match name {
                    $(FaultName::$name => FaultOrFamily::Complete(Fault::$name $({ $($key: {
                        let (key, given) = (stringify!($key), raw.$key.take());
                        Parameter { validator: self, path, key, given, others: raw, plan }
                            .$reader($($argument),*)?
                    }),* })?),)*
                    $($($(FaultName::$member)|* => FaultOrFamily::$family,)*)*
                })
            }
        }
    };
}
catalogue!(read_faults);

/// One key of a fault in a plan.
struct Parameter<'a, 'v, T> {
    validator: &'a mut Validator<'v>,
    /// The path of the fault, such as `fault.0`.
    path: &'a str,
    key: &'static str,
    given: Option<T>,
    /// The parameters that are not read yet.
    others: &'a mut RawParameters,
    plan: &'a Plan,
}

impl<T> Parameter<'_, '_, T> {
    /// Accepts any value.
    fn or(self, default: T) -> Option<T> {
        self.given.or(Some(default))
    }

    fn or_default(self) -> Option<T>
    where
        T: Default,
    {
        self.or(T::default())
    }

    fn error(&mut self, message: impl Into<String>, help: String) {
        self.validator.error(&format!("{}.{}", self.path, self.key), message, help);
    }

    /// Returns the number if it is from 1 to `most`. Otherwise records an error and returns 1.
    fn within(&mut self, number: u64, most: u64, shown: impl Display, unit: &str) -> u64 {
        if (1..=most).contains(&number) {
            return number;
        }
        let help = match most {
            NO_MAXIMUM => format!("use 1{unit} or more"),
            _ => format!("use 1{unit} to {most}{unit}"),
        };
        self.error(format!("`{}` of {shown} is out of range", self.key), help);
        1
    }
}

impl Parameter<'_, '_, u64> {
    /// A number from 1 to `most`.
    fn number<N: Into<u64> + TryFrom<u64>>(&mut self, default: N, most: N) -> Option<N> {
        let number = self.given.unwrap_or(default.into());
        self.within(number, most.into(), number, "").try_into().ok()
    }

    /// The number of a log directory other than the first; by default the last.
    fn log_directory(&mut self) -> Option<u32> {
        let directories = self.plan.target.log_dirs;
        if directories < 2 {
            let help = "use [target] log_dirs = 2 or more; a broker that loses its only log \
                        directory exits, which `io-error` tests";
            self.validator.error(self.path, "the brokers have only one log directory each", help);
        }
        let directory = self.number(directories, directories)?;
        if directory == 1 && directories > 1 {
            let message =
                "a broker exits without its first log directory, which has the metadata log";
            self.error(message, format!("use 2 to {directories}"));
        }
        Some(directory)
    }
}

impl Parameter<'_, '_, Millis> {
    /// A duration from 1 ms to `most`.
    fn duration(&mut self, default: Millis, most: Millis) -> Option<Millis> {
        let duration = self.given.unwrap_or(default);
        Some(Millis(self.within(duration.0, most.0, duration, " ms")))
    }

    /// One of the two durations of a duty cycle.
    fn period(&mut self, default: Millis) -> Option<Millis> {
        let period = self.given.unwrap_or(default);
        if period.0 < DUTY_CYCLE_MS_MIN {
            let message = format!("`{}` of {period} is too short", self.key);
            self.error(message, format!("use {DUTY_CYCLE_MS_MIN}ms or more"));
        }
        Some(period)
    }
}

impl Parameter<'_, '_, Bytes> {
    /// A size of at least one byte.
    fn size(&mut self, default: Bytes) -> Option<Bytes> {
        let Bytes(size) = self.given.unwrap_or(default);
        Some(Bytes(self.within(size, NO_MAXIMUM, size, "")))
    }

    fn required_size(&mut self, help: &str) -> Option<Bytes> {
        if self.given.is_none() {
            self.validator.error(self.path, format!("`{}` is missing", self.key), help);
        }
        self.size(self.given?)
    }
}

impl Parameter<'_, '_, String> {
    fn pattern(&mut self, default: &str) -> Option<Pattern> {
        let text = self.given.take().unwrap_or_else(|| default.to_string());
        Pattern::new(&text).or_else(|| {
            let help = format!("use at most {PATTERN_BYTES_MAX}; `*` matches any characters");
            self.error(format!("the pattern has {} bytes", text.len()), help);
            Some(Pattern::ANY)
        })
    }

    /// A pattern of files; by default the logs that contain the acknowledged records.
    fn logs_pattern(&mut self) -> Option<Pattern> {
        self.pattern(&format!("{}-*.log", self.plan.topic.name))
    }

    fn shape(self) -> Option<Shape> {
        self.validator.read_shape(self.path, self.given, self.others.racks.take(), self.plan)
    }
}
