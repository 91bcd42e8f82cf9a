//! The effective settings of an application's consumer.

use super::client::Client;
use super::file::{self, File, JavaRelease, Translation};
use super::names::{Library, OF_CONSUMERS};
use model::settings::Isolation;

const AUTO_COMMIT: &str = "enable.auto.commit";
const ISOLATION: &str = "isolation.level";
const OFFSET_RESET: &str = "auto.offset.reset";

/// The effective settings of an application's consumer, with defaults for those that it omits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    pub auto_commit: bool,
    pub isolation: Isolation,
    pub offset_reset: OffsetReset,
    pub translation: Translation,
}

/// Where a consumer continues without a valid offset: `auto.offset.reset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At records of a set age (KIP-1106).
    ByDuration,
    /// The application gets an error.
    None,
}

impl OffsetReset {
    /// The Java client's word for it, without the duration.
    pub fn as_str(self) -> &'static str {
        match self {
            OffsetReset::Earliest => "earliest",
            OffsetReset::Latest => "latest",
            OffsetReset::ByDuration => "by_duration",
            OffsetReset::None => "none",
        }
    }
}

impl ConsumerConfig {
    /// Reads a file of properties, of Spring Boot, or a log. `PATH#a,b` selects Spring's profiles.
    ///
    /// # Errors
    /// The file cannot be read or interpreted. The error begins with the path.
    pub fn read(path: &str) -> Result<ConsumerConfig, String> {
        ConsumerConfig::read_for(path, None)
    }

    /// Like [`Self::read`], for a run with this release of the Java client, if any.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn read_for(path: &str, java: Option<JavaRelease>) -> Result<ConsumerConfig, String> {
        file::read(path, Client::Consumer, java, ConsumerConfig::from_file)
    }

    /// Like [`Self::read`], for the text of a file of properties or of a log.
    ///
    /// # Errors
    /// The text is not a consumer's, belongs to a framework, or has an invalid value.
    pub fn parse(text: &str) -> Result<ConsumerConfig, String> {
        ConsumerConfig::from_file(File::parse(text, Client::Consumer)?)
    }

    fn from_file(mut file: File) -> Result<ConsumerConfig, String> {
        if file.has("key.serializer") && !file.has("key.deserializer") {
            return Err("these are a producer's properties; use --producer-config".into());
        }
        Ok(ConsumerConfig {
            auto_commit: file
                .take_flag(AUTO_COMMIT)?
                .unwrap_or_else(|| file.assume(AUTO_COMMIT, true)),
            isolation: take_isolation(&mut file)?,
            offset_reset: take_offset_reset(&mut file)?,
            translation: file.translate(OF_CONSUMERS, "consumer")?,
        })
    }
}

fn take_isolation(file: &mut File) -> Result<Isolation, String> {
    let levels @ [committed, uncommitted] = ["read_committed", "read_uncommitted"];
    let default = if file.library == Library::Librdkafka { committed } else { uncommitted };
    let known = |value: &str| levels.into_iter().find(|level| *level == value);
    let given = file.take(ISOLATION, &levels.join(" or "), known)?;
    let level = given.unwrap_or_else(|| file.assume(ISOLATION, default));
    Ok(if level == committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted })
}

fn take_offset_reset(file: &mut File) -> Result<OffsetReset, String> {
    let given = file.take(OFFSET_RESET, "earliest, latest or none", |value| match value {
        "earliest" | "smallest" | "beginning" => Some(OffsetReset::Earliest),
        "latest" | "largest" | "end" => Some(OffsetReset::Latest),
        "none" | "error" => Some(OffsetReset::None),
        other => other.starts_with("by_duration:").then_some(OffsetReset::ByDuration),
    })?;
    if given.is_none() {
        file.assume(OFFSET_RESET, "latest");
    }
    Ok(given.unwrap_or(OffsetReset::Latest))
}
