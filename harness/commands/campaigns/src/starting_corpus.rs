//! The plans with which an exploration begins: a mistake that is possible in the bundled broker may
//! exist in another. `starting-corpus/README.md` says how they are generated.

/// A plan that is translated from a schedule of the simulation.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The seeded defect that its faults expose in the simulation. The plan does not enable it.
    pub name: &'static str,
    /// A plan with one recipe.
    pub text: &'static str,
}

macro_rules! entries {
    ($($name:literal)*) => {
        [$(Entry {
            name: $name,
            text: include_str!(concat!("../starting-corpus/", $name, ".toml")),
        },)*]
    };
}

/// All shipped entries, in the order of `starting-corpus/index.in`.
pub fn entries() -> impl Iterator<Item = Entry> {
    include!("../starting-corpus/index.in").into_iter()
}
