//! Where to look for the cluster, and where to write.

use std::path::PathBuf;

/// The options of `highwater init`. The files are written to `directory`.
pub struct Request {
    pub directory: PathBuf,
    pub platform: Platform,
    /// The addresses that the job uses. If there are none, it uses those that the nodes advertise.
    pub bootstrap: Vec<String>,
    /// Prefixes of the names of pods or containers.
    pub names: Vec<String>,
    pub command_config: Option<PathBuf>,
    /// The name of the CronJob's image.
    pub image: Option<String>,
}

/// What runs the nodes, which decides how they are found and which job is written.
pub enum Platform {
    Kubernetes {
        namespace: String,
    },
    Containers {
        program: String,
    },
    /// Only the bootstrap addresses are known.
    Hosts,
}

impl Request {
    /// Whether a command may run in this pod or container. `description`: its image and ports.
    pub(crate) fn selects(&self, name: &str, description: &str) -> bool {
        if !self.names.is_empty() {
            return self.names.iter().any(|prefix| name.starts_with(prefix));
        }
        let text = format!("{name} {description}").to_lowercase();
        ["kafka", "cp-server", "9092"].iter().any(|word| text.contains(word))
    }
}
