//! Reads how much space a broker has on its disks.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::check;
use wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};

impl Admin {
    /// The free bytes of the fullest log directory of the broker at this address, if it reports
    /// them (Kafka 3.3 and later).
    ///
    /// # Errors
    /// The broker does not respond, or refuses; [`AdminError::Unsupported`] before Kafka 3.3.
    pub fn free_bytes(&mut self, address: &str) -> Result<Option<u64>, AdminError> {
        let api = Api::DESCRIBE_LOG_DIRS;
        // The list of topics is empty, because only the directories are of interest.
        let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
        let response: DescribeLogDirsResponse = self.send(address, api, &request)?;
        check(address, api, response.error_code, None)?;
        let directories = response.results.iter().filter(|directory| directory.error_code == 0);
        // A directory whose size is unknown has -1, and is left out.
        Ok(directories.filter_map(|directory| u64::try_from(directory.usable_bytes).ok()).min())
    }
}
