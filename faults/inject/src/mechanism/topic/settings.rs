//! A topic setting that is changed, and restored when the fault is healed.

use super::{Change, former_text, not_changed};
use crate::nodes::topic_admin::TopicAdmin;
use model::admin::TopicSetting;
use model::evidence;
use model::evidence::EvidenceItem;
use std::io;

#[derive(Debug)]
pub(super) struct SettingChange {
    key: String,
    value: String,
    former: TopicSetting,
}

impl SettingChange {
    pub fn prepare(
        key: String,
        value: String,
        admin: &mut dyn TopicAdmin,
    ) -> io::Result<SettingChange> {
        let missing = || io::Error::other(format!("a topic has no setting `{key}`"));
        let former = admin.setting(&key)?.ok_or_else(missing)?;
        if former.value == value {
            return Err(io::Error::other(format!("{key} is {value} already")));
        }
        Ok(SettingChange { key, value, former })
    }

    fn now(&self, admin: &mut dyn TopicAdmin) -> io::Result<TopicSetting> {
        let missing = || io::Error::other(format!("no broker returned the setting {}", self.key));
        admin.setting(&self.key)?.ok_or_else(missing)
    }

    fn evidence(&self, now: &TopicSetting) -> EvidenceItem {
        let change = former_text(&now.value, &self.former.value);
        let (source, set) = match now.is_own {
            true => ("topic", "set on the topic"),
            false => ("inherited", "inherited"),
        };
        evidence!(
            "setting_changed",
            "{key} is {value}{change}, {set}",
            key = self.key.as_str(),
            value = now.value.as_str(),
            former = self.former.value.as_str(),
            source = source,
        )
    }
}

impl Change for SettingChange {
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.change_setting(&self.key, Some(&self.value))
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let now = self.now(admin)?;
        let seen = self.evidence(&now);
        if now.value == self.value {
            Ok(vec![seen])
        } else {
            not_changed(seen.text, self.request(admin))
        }
    }

    fn heal(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.change_setting(&self.key, self.former.is_own.then_some(self.former.value.as_str()))
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let now = self.now(admin)?;
        let seen = self.evidence(&now);
        if now == self.former { Ok(vec![seen]) } else { Err(io::Error::other(seen.text)) }
    }
}
