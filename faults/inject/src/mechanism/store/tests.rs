use super::lost_objects::LostObjects;
use super::*;
use crate::ObjectStore;
use crate::mechanism::fake_nodes::{FakeNodes, MechanismTester};
use crate::mechanism::topic::tests::fake;
use crate::probe::testing::kinds;
use plan::Millis;
use std::fs::{self, File};
use std::io::Write;

impl<'a> From<&'a ObjectStore> for FakeNodes<'a> {
    fn from(store: &'a ObjectStore) -> Self {
        FakeNodes { object_store: Some(store), ..FakeNodes::default() }
    }
}

fn store() -> (tempfile::TempDir, ObjectStore) {
    let directory = tempfile::tempdir().unwrap();
    let store = ObjectStore::create(directory.path()).unwrap();
    (directory, store)
}

/// Appends a line as the plugin does.
fn log(store: &ObjectStore, fields: &str) {
    let file = File::options().append(true).open(store.directory().join("requests.log"));
    writeln!(file.unwrap(), "0\t{}", fields.replace(' ', "\t")).unwrap();
}

#[test]
fn only_new_requests_of_brokers_confirm_a_fault_and_its_end() {
    let served = "1 read t-0 a 0 9 1 ok 2 7";
    for (fault, affected) in [
        (StoreFault::Unavailable, "1 upload t-0 a 0 9 1 refused 0 7"),
        (StoreFault::Slow { delay: Millis(500) }, "1 upload t-0 a 0 9 1 ok 500 7"),
    ] {
        let ((_directory, store), mut faults) =
            (store(), MechanismTester::<StoreRequests>::default());
        log(&store, affected);
        faults.inject(1, "t", Fault::Store(fault), &store).unwrap();
        log(&store, served);
        assert!(faults.probe_effect(1, "t", &store).is_err());
        log(&store, affected);
        assert!(faults.probe_effect(1, "t", &store).is_ok());
        faults.heal(1, "t", &store).unwrap();
        assert!(faults.probe_cleared(1, "t", &store).is_err());
        log(&store, served);
        let evidence = faults.probe_cleared(1, "t", &store).unwrap();
        assert_eq!(evidence[0].text, "the fault affected 1 upload, 0 reads and 0 deletes");
    }
}

#[test]
fn a_stalled_upload_ends_with_its_response_or_with_its_process() {
    for (pid, end) in [(std::process::id(), "store_request"), (1 << 30, "upload_interrupted")] {
        let ((_directory, store), mut faults) =
            (store(), MechanismTester::<StoreRequests>::default());
        faults.inject(1, "t-0", Fault::Store(StoreFault::StallUpload), &store).unwrap();
        log(&store, &format!("1 upload t-0 a 0 9 1 stalled 3 {pid}"));
        log(&store, "2 upload t-0 b 0 9 1 ok 3 7");
        faults.heal(1, "t-0", &store).unwrap();
        if pid == std::process::id() {
            assert!(faults.probe_cleared(1, "t-0", &store).is_err());
            log(&store, &format!("1 upload t-0 a 0 9 1 ok 900 {pid}"));
        }
        assert_eq!(kinds(&faults.probe_cleared(1, "t-0", &store).unwrap()), ["store_request", end]);
    }
}

#[test]
fn the_lost_object_is_the_one_that_the_leader_reads_and_healing_restores_it() {
    let ((_directory, store), mut faults) = (store(), MechanismTester::<LostObjects>::default());
    let objects = store.directory().join("kafka-tiered-storage/t-0-id");
    fs::create_dir(&objects).unwrap();
    for name in ["50-orphan.log", "50-used.log", "50-used.index"] {
        fs::write(objects.join(name), name).unwrap();
    }
    faults.inject(1, "t-0", Fault::Store(StoreFault::LoseObject), &store).unwrap();
    let mut probe_after = |line| {
        log(&store, line);
        faults.probe_effect(1, "t-0", FakeNodes { topic: Some(&mut fake()), ..(&store).into() })
    };
    assert!(probe_after("2 read t-0 used 50 69 1 ok 1 7").is_err());
    assert!(!objects.join("50-used.log").exists());
    let evidence = probe_after("2 read t-0 used 50 69 1 not-found 1 7").unwrap();
    assert_eq!(evidence[0].text, "the store lost offsets 50 to 69 of t-0 (segment used)");
    assert!(faults.probe_cleared(1, "t-0", &store).is_err());
    faults.heal(1, "t-0", &store).unwrap();
    faults.heal(1, "t-0", &store).unwrap();
    assert!(faults.probe_cleared(1, "t-0", &store).is_ok());
    assert_eq!(fs::read(objects.join("50-used.log")).unwrap(), b"50-used.log");
}
