//! Access control lists, quotas, passwords and delegation tokens, as an administrator changes them.

use crate::requests::text;
use crate::session::Session;
use bytes::Bytes;
use wire::StrBytes;
use wire::messages as m;

pub fn compare(session: &mut Session) {
    acls(session);
    quotas(session);
    passwords(session);
    tokens(session);
}

fn acl(
    (kind, pattern, name): (i8, i8, &str),
    principal: &str,
    (operation, permission): (i8, i8),
) -> m::create_acls_request::AclCreation {
    m::create_acls_request::AclCreation::default()
        .with_resource_type(kind)
        .with_resource_pattern_type(pattern)
        .with_resource_name(text(name))
        .with_principal(text(principal))
        .with_host(text("*"))
        .with_operation(operation)
        .with_permission_type(permission)
}

fn acls(session: &mut Session) {
    let (topic, ann, read) = ((2, 3, "t"), "User:ann", (3, 3));
    for (name, creation) in [
        ("valid", acl(topic, ann, read)),
        ("again", acl(topic, ann, read)),
        ("denied", acl(topic, ann, (4, 2))),
        ("prefixed", acl((2, 4, "pre"), ann, read)),
        ("any topic", acl((2, 3, "*"), ann, read)),
        ("empty name", acl((2, 3, ""), ann, read)),
        ("any type", acl((1, 3, "t"), ann, read)),
        ("unknown type", acl((0, 3, "t"), ann, read)),
        ("a type from the future", acl((99, 3, "t"), ann, read)),
        ("any pattern", acl((2, 1, "t"), ann, read)),
        ("matching pattern", acl((2, 2, "t"), ann, read)),
        ("unknown pattern", acl((2, 0, "t"), ann, read)),
        ("any operation", acl(topic, ann, (1, 3))),
        ("unknown operation", acl(topic, ann, (0, 3))),
        ("any permission", acl(topic, ann, (3, 1))),
        ("unknown permission", acl(topic, ann, (3, 0))),
        ("an operation that topics do not have", acl(topic, ann, (12, 3))),
        ("another cluster", acl((4, 3, "other"), ann, (8, 3))),
        ("the cluster", acl((4, 3, "kafka-cluster"), ann, (8, 3))),
        ("no principal", acl(topic, "", read)),
        ("a principal without a type", acl(topic, "ann", read)),
        ("a principal without a name", acl(topic, "User:", read)),
        ("any user", acl(topic, "User:*", read)),
        ("no host", acl(topic, ann, read).with_host(text(""))),
        ("an address", acl(topic, ann, read).with_host(text("10.0.0.1"))),
        ("a name of a host", acl(topic, ann, read).with_host(text("example"))),
    ] {
        session.ask(name, 3, &m::CreateAclsRequest::default().with_creations(vec![creation]));
    }
    session.ask("none", 3, &m::CreateAclsRequest::default());
    let some = |value: &str| Some(text(value));
    let every = m::DescribeAclsRequest::default()
        .with_resource_type_filter(2)
        .with_pattern_type_filter(1)
        .with_resource_name_filter(None)
        .with_principal_filter(some(ann))
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    let has_last = |answer: &m::DescribeAclsResponse| {
        answer
            .resources
            .iter()
            .flat_map(|resource| &resource.acls)
            .any(|acl| acl.host.as_str() == "example")
            || answer.resources.iter().flat_map(|resource| &resource.acls).count() >= 5
    };
    session.ask_until("of a user", 3, &every, has_last);
    for (name, body) in [
        ("a name", every.clone().with_resource_name_filter(some("t"))),
        ("an empty name", every.clone().with_resource_name_filter(some(""))),
        (
            "matching",
            every.clone().with_resource_name_filter(some("pret")).with_pattern_type_filter(2),
        ),
        ("literal", every.clone().with_pattern_type_filter(3)),
        ("unknown pattern", every.clone().with_pattern_type_filter(0)),
        ("unknown type", every.clone().with_resource_type_filter(0)),
        ("unknown operation", every.clone().with_operation(0)),
        ("unknown permission", every.clone().with_permission_type(0)),
        ("one operation", every.clone().with_operation(4)),
        ("a host", every.clone().with_host_filter(some("10.0.0.1"))),
        ("no principal", every.clone().with_principal_filter(some(""))),
    ] {
        session.ask(name, 3, &body);
        session.ask(name, 1, &body);
    }
    let filter = |name: Option<&str>, principal: Option<&str>| {
        m::delete_acls_request::DeleteAclsFilter::default()
            .with_resource_type_filter(2)
            .with_pattern_type_filter(1)
            .with_resource_name_filter(name.map(text))
            .with_principal_filter(principal.map(text))
            .with_host_filter(None)
            .with_operation(1)
            .with_permission_type(1)
    };
    for (name, filters) in [
        ("absent", vec![filter(Some("absent"), None)]),
        ("unknown type", vec![filter(Some("t"), None).with_resource_type_filter(0)]),
        ("two that overlap", vec![filter(Some("t"), None), filter(None, Some(ann))]),
        ("none", vec![]),
    ] {
        session.ask(name, 3, &m::DeleteAclsRequest::default().with_filters(filters));
    }
}

fn quotas(session: &mut Session) {
    use m::alter_client_quotas_request::{EntityData, EntryData, OpData};
    let entity = |(kind, name): &(&str, Option<&str>)| {
        EntityData::default().with_entity_type(text(kind)).with_entity_name(name.map(text))
    };
    type Entity<'a> = &'a [(&'a str, Option<&'a str>)];
    let cases: [(Entity<'_>, &str, f64, bool); 21] = [
        (&[("user", Some("ann"))], "producer_byte_rate", 1e6, false),
        (&[("user", Some("ann"))], "producer_byte_rate", 0.0, false),
        (&[("user", Some("ann"))], "producer_byte_rate", -1.0, false),
        (&[("user", Some("ann"))], "producer_byte_rate", 1.5, false),
        (&[("user", Some("ann"))], "absent", 1.0, false),
        (&[("user", Some("ann"))], "absent", 1.0, true),
        (&[("user", Some("ann"))], "connection_creation_rate", 5.0, false),
        (&[("user", None)], "consumer_byte_rate", 1e6, false),
        (&[("user", Some(""))], "consumer_byte_rate", 1e6, false),
        (&[("client-id", Some("app"))], "request_percentage", 50.5, false),
        (&[("user", Some("ann")), ("client-id", Some("app"))], "request_percentage", 50.0, false),
        (&[("user", Some("ann")), ("user", Some("bob"))], "request_percentage", 50.0, false),
        (&[("user", Some("ann")), ("ip", Some("10.0.0.1"))], "request_percentage", 5.0, false),
        (&[("ip", Some("10.0.0.1"))], "connection_creation_rate", 5.0, false),
        (&[("ip", Some("10.0.0.1"))], "connection_creation_rate", 5.5, false),
        (&[("ip", None)], "connection_creation_rate", 5.0, false),
        (&[("ip", Some("10.0.0.1"))], "producer_byte_rate", 5.0, false),
        (&[("group", Some("g"))], "producer_byte_rate", 5.0, false),
        (&[], "producer_byte_rate", 5.0, false),
        (&[("user", Some("bob"))], "producer_byte_rate", 5.0, true),
        (&[("client-id", None)], "controller_mutation_rate", 5.0, false),
    ];
    for (entities, key, value, removes) in cases {
        let op = OpData::default().with_key(text(key)).with_value(value).with_remove(removes);
        let entry = EntryData::default()
            .with_entity(entities.iter().map(entity).collect())
            .with_ops(vec![op]);
        let body = m::AlterClientQuotasRequest::default().with_entries(vec![entry]);
        let name = format!("{entities:?} {key}={value}, remove {removes}");
        session.ask(&format!("{name}, validated"), 1, &body.clone().with_validate_only(true));
        session.ask(&name, 1, &body);
    }
    use m::describe_client_quotas_request::ComponentData;
    let component = |kind: &str, match_type, name: Option<&str>| {
        let component = ComponentData::default().with_entity_type(text(kind));
        component.with_match_type(match_type).with_match(name.map(text))
    };
    let body = m::DescribeClientQuotasRequest::default();
    session.ask_until("all", 1, &body, |answer| {
        answer.entries.iter().flatten().any(|entry| {
            entry.values.iter().any(|value| value.key.as_str() == "controller_mutation_rate")
        })
    });
    for (name, components) in [
        ("a user", vec![component("user", 0, Some("ann"))]),
        ("the default user", vec![component("user", 1, None)]),
        ("users", vec![component("user", 2, None)]),
        ("a user without a name", vec![component("user", 0, None)]),
        ("a default with a name", vec![component("user", 1, Some("ann"))]),
        ("an unknown match", vec![component("user", 7, None)]),
        ("an unknown type", vec![component("group", 2, None)]),
        ("no type", vec![component("", 2, None)]),
        ("addresses", vec![component("ip", 2, None)]),
        ("addresses and users", vec![component("ip", 2, None), component("user", 2, None)]),
        ("users twice", vec![component("user", 2, None), component("user", 2, None)]),
        ("both", vec![component("user", 2, None), component("client-id", 2, None)]),
    ] {
        for strict in [false, true] {
            let body = body.clone().with_components(components.clone()).with_strict(strict);
            session.ask(&format!("{name}, strict {strict}"), 1, &body);
        }
    }
}

fn passwords(session: &mut Session) {
    use m::alter_user_scram_credentials_request::{
        ScramCredentialDeletion, ScramCredentialUpsertion,
    };
    let upsertion = |name: &str, mechanism, iterations| {
        ScramCredentialUpsertion::default()
            .with_name(text(name))
            .with_mechanism(mechanism)
            .with_iterations(iterations)
            .with_salt(Bytes::from_static(b"salt"))
            .with_salted_password(Bytes::from_static(b"salted password"))
    };
    let deletion = |name: &str, mechanism| {
        ScramCredentialDeletion::default().with_name(text(name)).with_mechanism(mechanism)
    };
    for (name, upsertions, deletions) in [
        ("one", vec![upsertion("ann", 1, 4_096)], vec![]),
        ("another mechanism", vec![upsertion("ann", 2, 8_192)], vec![]),
        ("too few iterations", vec![upsertion("ann", 1, 4_095)], vec![]),
        ("too many iterations", vec![upsertion("ann", 1, 16_385)], vec![]),
        ("unknown mechanism", vec![upsertion("ann", 0, 4_096)], vec![]),
        ("a mechanism from the future", vec![upsertion("ann", 9, 4_096)], vec![]),
        ("no name", vec![upsertion("", 1, 4_096)], vec![]),
        ("twice", vec![upsertion("bob", 1, 4_096), upsertion("bob", 1, 4_096)], vec![]),
        ("both", vec![upsertion("bob", 1, 4_096)], vec![deletion("bob", 1)]),
        ("delete an absent one", vec![], vec![deletion("bob", 1)]),
        ("delete without a name", vec![], vec![deletion("", 1)]),
        ("delete an unknown mechanism", vec![], vec![deletion("ann", 0)]),
        ("delete twice", vec![], vec![deletion("ann", 1), deletion("ann", 1)]),
        ("delete", vec![], vec![deletion("ann", 1)]),
    ] {
        let body = m::AlterUserScramCredentialsRequest::default();
        session.ask(name, 0, &body.with_upsertions(upsertions).with_deletions(deletions));
    }
    use m::describe_user_scram_credentials_request::UserName;
    let body = m::DescribeUserScramCredentialsRequest::default();
    session.ask_until("all", 0, &body.clone().with_users(None), |answer| {
        answer.results.iter().all(|user| user.credential_infos.len() == 1)
    });
    let named = |name: &str| UserName::default().with_name(text(name));
    for names in [vec!["ann"], vec!["absent"], vec!["ann", "ann"], vec![""], vec![]] {
        let users = names.iter().map(|name| named(name)).collect();
        session.ask(&format!("{names:?}"), 0, &body.clone().with_users(Some(users)));
    }
}

fn tokens(session: &mut Session) {
    use m::create_delegation_token_request::CreatableRenewers;
    let renewer = |kind: &str, name: &str| {
        CreatableRenewers::default().with_principal_type(text(kind)).with_principal_name(text(name))
    };
    let body = m::CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    let owned = |kind: &str, name: &str| {
        let owner = |value: &str| Some(text(value)).filter(|value| *value != StrBytes::default());
        body.clone().with_owner_principal_type(owner(kind)).with_owner_principal_name(owner(name))
    };
    let created = session.ask("a token", 3, &body).expect("an answer");
    session.ask("a renewer", 3, &body.clone().with_renewers(vec![renewer("User", "ann")]));
    session.ask("a group", 3, &body.clone().with_renewers(vec![renewer("Group", "ann")]));
    session.ask("of another user", 3, &owned("User", "bob"));
    session.ask("of a group", 3, &owned("Group", "bob"));
    session.ask("no lifetime", 3, &body.clone().with_max_lifetime_ms(0));
    let renew = m::RenewDelegationTokenRequest::default();
    let expire = m::ExpireDelegationTokenRequest::default();
    let unknown = Bytes::from_static(b"unknown");
    session.ask("unknown", 2, &renew.clone().with_hmac(unknown.clone()).with_renew_period_ms(-1));
    session.ask("unknown", 2, &expire.clone().with_hmac(unknown).with_expiry_time_period_ms(-1));
    let hmac = created.hmac;
    use m::describe_delegation_token_request::DescribeDelegationTokenOwner;
    let describe = m::DescribeDelegationTokenRequest::default();
    session.ask_until("all", 3, &describe.clone().with_owners(None), |answer| {
        let is_own = |name: &StrBytes| name.as_str() == "admin";
        answer.tokens.iter().filter(|token| is_own(&token.token_requester_principal_name)).count()
            >= 5
    });
    session.ask("a token", 2, &renew.with_hmac(hmac.clone()).with_renew_period_ms(-1));
    let owner = |name: &str| {
        DescribeDelegationTokenOwner::default()
            .with_principal_type(text("User"))
            .with_principal_name(text(name))
    };
    for owners in [vec![], vec!["bob"], vec!["admin"], vec!["absent"]] {
        let name = format!("{owners:?}");
        let owners = owners.into_iter().map(owner).collect();
        session.ask(&name, 3, &describe.clone().with_owners(Some(owners)));
    }
    session.ask("a token", 2, &expire.with_hmac(hmac).with_expiry_time_period_ms(-1));
}
