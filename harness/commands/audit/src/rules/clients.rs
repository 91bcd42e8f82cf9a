//! The risks in the settings of the application's producer and consumer.

use crate::risk::{Remedy, Risk, Rule, named};
use crate::snapshot::Application;
use crate::twin::Twin;
use model::settings::{Acks, DurabilityModel, Isolation};
use targets::application::OffsetReset;

const NO_CONSUMER: Result<Twin, &str> = Err("a twin has no consumer with this setting");

pub(super) fn risks<'a>(application: &Application, model: DurabilityModel) -> Vec<Risk<'a>> {
    let mut risks = Vec::new();
    let mut add = |rule, file: &str, cause: &str, fix: &str, twin| {
        let remedy = Remedy::Manual(format!("Set {fix} in {file}."));
        risks.push(Risk { rule, cause: cause.into(), subjects: named([file]), remedy, twin });
    };
    if let Some((file, producer)) = &application.producer {
        let (acks, translation) = (producer.acks, &producer.translation);
        let acks_all = translation.line("acks", "all");
        if acks == Acks::None || (acks == Acks::Leader && model != DurabilityModel::SharedStorage) {
            let cause = translation.line("acks", acks.as_str()) + &translation.caveat("acks");
            add(Rule::ProducerAcks, file, &cause, &acks_all, Ok(Twin::leader_crash(acks)));
        }
        if acks != Acks::None && !producer.idempotence && producer.retries > 0 {
            let in_flight = translation.line("max.in.flight.requests.per.connection", "5");
            let idempotence = translation.line("enable.idempotence", "true");
            let fix = format!("{idempotence}, {acks_all} and at most {in_flight}");
            let cause =
                format!("retries without idempotence{}", translation.caveat("enable.idempotence"));
            let twin = Ok(Twin::lost_responses(acks));
            add(Rule::ProducerDuplicates, file, &cause, &fix, twin);
        }
    }
    if let Some((file, consumer)) = &application.consumer {
        if matches!(consumer.offset_reset, OffsetReset::Latest | OffsetReset::ByDuration) {
            let cause = format!("auto.offset.reset={}", consumer.offset_reset.as_str())
                + &consumer.translation.caveat("auto.offset.reset");
            let fix = consumer.translation.line("auto.offset.reset", "earliest");
            add(Rule::ConsumerSkips, file, &cause, &fix, NO_CONSUMER);
        }
        let has_transactions =
            application.producer.iter().any(|(_, producer)| producer.is_transactional);
        if has_transactions && consumer.isolation == Isolation::ReadUncommitted {
            let caveat = consumer.translation.caveat("isolation.level");
            let cause =
                format!("isolation.level=read_uncommitted{caveat} with a transactional producer");
            let fix = &consumer.translation.line("isolation.level", "read_committed");
            add(Rule::ConsumerReadsAborted, file, &cause, fix, NO_CONSUMER);
        }
    }
    risks
}

#[cfg(test)]
mod tests {
    use super::*;
    use targets::application::ProducerConfig;

    #[test]
    fn a_fix_has_the_name_in_the_file_and_a_default_is_called_assumed() {
        let config = ProducerConfig::parse("request.required.acks=1").unwrap();
        let application = Application { producer: Some(("p".into(), config)), consumer: None };
        let [acks, duplicates] = &risks(&application, DurabilityModel::Isr)[..] else {
            panic!("two risks")
        };
        assert_eq!(acks.cause, "request.required.acks=1");
        assert!(matches!(&acks.remedy, Remedy::Manual(fix) if fix.contains("required.acks=all")));
        assert!(duplicates.cause.contains("assumed"));
    }
}
