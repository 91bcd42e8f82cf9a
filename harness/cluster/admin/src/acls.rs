//! The ACLs on the literal name of one topic. The topic need not exist.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::check;
use wire::StrBytes;
use wire::messages::create_acls_request::AclCreation;
use wire::messages::delete_acls_request::DeleteAclsFilter;
use wire::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};

// The codes of Kafka's ResourceType, PatternType and AclPermissionType.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// Kafka's AclOperation, by code.
const OPERATIONS: [&str; 12] = [
    "UNKNOWN",
    "ANY",
    "ALL",
    "READ",
    "WRITE",
    "CREATE",
    "DELETE",
    "ALTER",
    "DESCRIBE",
    "CLUSTER_ACTION",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
];

/// Allows or denies one operation on a topic to a principal from a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicAcl {
    pub principal: String,
    pub host: String,
    /// Kafka's name of the operation, such as `READ`.
    pub operation: &'static str,
    pub allow: bool,
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_string())
}

impl Admin {
    /// The ACLs on exactly this name, without prefixed and wildcard ones.
    ///
    /// # Errors
    /// No broker responds, or the cluster refuses: without an authorizer with SECURITY_DISABLED.
    pub fn topic_acls(&mut self, topic: &str) -> Result<Vec<TopicAcl>, AdminError> {
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(TOPIC)
            .with_resource_name_filter(Some(text(topic)))
            .with_pattern_type_filter(LITERAL)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let api = Api::DESCRIBE_ACLS;
        let (address, response): (_, DescribeAclsResponse) = self.send_to_any(api, &request)?;
        check(&address, api, response.error_code, response.error_message.as_ref())?;
        let acls = response.resources.iter().flat_map(|resource| &resource.acls);
        let acls = acls.map(|acl| TopicAcl {
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: OPERATIONS.get(acl.operation as usize).unwrap_or(&OPERATIONS[0]),
            allow: acl.permission_type == ALLOW,
        });
        Ok(acls.collect())
    }

    /// Adds these ACLs to those on the topic's name.
    ///
    /// # Errors
    /// No broker responds, or the cluster refuses one of the ACLs; it may have created the others.
    pub fn create_topic_acls(&mut self, topic: &str, acls: &[TopicAcl]) -> Result<(), AdminError> {
        let creation = |acl: &TopicAcl| {
            let operation = OPERATIONS.iter().position(|name| *name == acl.operation);
            AclCreation::default()
                .with_resource_type(TOPIC)
                .with_resource_name(text(topic))
                .with_resource_pattern_type(LITERAL)
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(operation.unwrap_or(0) as i8)
                .with_permission_type(if acl.allow { ALLOW } else { DENY })
        };
        let request =
            CreateAclsRequest::default().with_creations(acls.iter().map(creation).collect());
        let api = Api::CREATE_ACLS;
        let (address, response): (_, CreateAclsResponse) = self.send_to_any(api, &request)?;
        response.results.iter().try_for_each(|result| {
            check(&address, api, result.error_code, result.error_message.as_ref())
        })
    }

    /// Deletes the ACLs on exactly this name. Prefixed and wildcard ACLs that match it stay.
    ///
    /// # Errors
    /// No broker responds, or the cluster refuses the deletion.
    pub fn delete_topic_acls(&mut self, topic: &str) -> Result<(), AdminError> {
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(TOPIC)
            .with_resource_name_filter(Some(text(topic)))
            .with_pattern_type_filter(LITERAL)
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        let request = DeleteAclsRequest::default().with_filters(vec![filter]);
        let api = Api::DELETE_ACLS;
        let (address, response): (_, DeleteAclsResponse) = self.send_to_any(api, &request)?;
        check_deletions(&address, &response)
    }
}

/// A filter can succeed although the deletion of an ACL that it matches has failed.
fn check_deletions(address: &str, response: &DeleteAclsResponse) -> Result<(), AdminError> {
    for filter in &response.filter_results {
        check(address, Api::DELETE_ACLS, filter.error_code, filter.error_message.as_ref())?;
        for acl in &filter.matching_acls {
            check(address, Api::DELETE_ACLS, acl.error_code, acl.error_message.as_ref())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};

    #[test]
    fn the_error_of_one_matching_acl_is_an_error_of_the_deletion() {
        let deletion = |error_code| {
            let acl = DeleteAclsMatchingAcl::default().with_error_code(error_code);
            let filter = DeleteAclsFilterResult::default().with_matching_acls(vec![acl]);
            check_deletions("b:1", &DeleteAclsResponse::default().with_filter_results(vec![filter]))
        };
        assert!(deletion(0).is_ok());
        assert!(deletion(-1).is_err());
    }
}
