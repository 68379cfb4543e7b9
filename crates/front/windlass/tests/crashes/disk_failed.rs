//! Full and failing disks. With a full disk, submissions are rejected and everything else continues. A write error
//! stops the node with a message, and it never answers from memory. Tasks continue, and no acknowledged run is lost.

use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use prost::Message;
use proto::api::ListRunsRequest;
use testkit::processes::runs;
use testkit::{Home, Mount, until};
use tonic::Status;

use crate::client::{RetryingClient, Rpc};
use crate::task_log::{TaskLog, job, task};
use crate::victim::Victim;

/// Two segments of the journal and some working space.
const DISK_MIB: u32 = 320;

#[test]
fn a_full_disk_rejects_submissions_but_accepted_runs_continue() {
    let task_log = TaskLog::new();
    let home = Home::new();
    let disk = Mount::small(&home.path().join("data"), DISK_MIB);
    let mut victim = Victim::at(home);
    let client = victim.client();
    let tasks = Tasks::start(&task_log, &victim, &client);
    let mut acknowledged: Vec<u64> =
        (0..20).map(|_| client.submit(&job_without_room(), "")).collect();
    let filler = disk.fill();

    let submit = || {
        client.once(|mut rpc: Rpc| {
            let request = proto::api::SubmitRequest {
                job: Some(job_without_room().encode_to_vec().into()),
                ..Default::default()
            };
            async move { rpc.submit(request).await }
        })
    };
    let refused = submit().unwrap_err();
    assert_eq!(refused.code(), tonic::Code::ResourceExhausted, "{refused:?}");
    assert!(refused.message().contains("nearly full: free some space"), "{refused:?}");
    let tells = |key: &str| refused.metadata().get(key).map(|value| value.to_str().unwrap());
    assert_eq!(tells("windlass-status"), Some("507"));
    assert!(tells("retry-after").is_some_and(|after| after.parse::<u64>().unwrap() > 0));
    // Running tasks finish and are reported, reads are answered, and the daemon keeps running.
    tasks.finish_without_node(&task_log);
    tasks.check_ended(&client);
    check_all_present(&client, &acknowledged);

    std::fs::remove_file(filler).unwrap();
    let mut taken = None;
    until("it takes work again", || {
        taken = submit().ok();
        taken.is_some()
    });
    acknowledged.extend(taken.map(|taken| taken.into_inner().run));
    victim.kill();
    victim.start();
    victim.ready();
    check_all_present(&client, &acknowledged);
    tasks.check_adopted(&client);
    let home = victim.down();
    drop(disk);
    drop(home);
}

/// A job that has to wait for the running tasks.
fn job_without_room() -> proto::job::Job {
    let mut job_without_room = job(&["true"]);
    task(&mut job_without_room).resources.as_mut().unwrap().cpu_milli = 4000;
    job_without_room
}

#[test]
fn a_write_error_stops_the_node_without_losing_runs() {
    let task_log = TaskLog::new();
    let mut victim = Victim::new();
    let client = victim.client();
    let tasks = Tasks::start(&task_log, &victim, &client);

    // From now on every write of the daemon to a file fails.
    let pid = victim.pid().to_string();
    let limit = || {
        let limited = Command::new("prlimit").args(["--pid", &pid, "--fsize=0"]).status();
        let limited = limited.expect("`prlimit` is missing: install util-linux");
        assert!(limited.success(), "this test changes limits of another process: run it as root");
    };
    let submits = AtomicU64::new(0);
    let acknowledged = submit_until_it_fails(&victim, &client, |client| {
        if submits.fetch_add(1, Ordering::Relaxed) == 20 {
            limit();
        }
        let queued = job_without_room();
        Ok(client.once(|mut rpc: Rpc| {
            let request = proto::api::SubmitRequest {
                job: Some(queued.encode_to_vec().into()),
                ..Default::default()
            };
            async move { rpc.submit(request).await }
        })?)
    });
    assert_eq!(acknowledged.len(), 20);
    assert_eq!(victim.ended_by_itself(), Some(1));
    let log = victim.log();
    assert!(log.contains("error: the node cannot continue: cannot write"), "{log}");
    assert!(log.contains("does not write again after a failed write"), "{log}");
    tasks.finish_without_node(&task_log);

    victim.start();
    victim.ready();
    check_all_present(&client, &acknowledged);
    tasks.check_adopted(&client);
    victim.down();
}

/// Submits until an error occurs, while another client keeps reading. Each response must include everything
/// acknowledged before its request, and after the first error there must not be any further response.
fn submit_until_it_fails(
    victim: &Victim,
    client: &RetryingClient,
    submit: impl Fn(&RetryingClient) -> Result<tonic::Response<proto::api::SubmitResponse>, Box<Status>>,
) -> Vec<u64> {
    let (last, over) = (AtomicU64::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let reader = victim.client();
        let (last, over) = (&last, &over);
        let (answered, first_answer) = std::sync::mpsc::channel();
        let read = scope.spawn(move || {
            loop {
                let ending = over.load(Ordering::SeqCst);
                let known = last.load(Ordering::SeqCst);
                match latest(&reader) {
                    Ok(shown) => {
                        assert!(
                            shown >= known,
                            "run {known} was acknowledged, but the latest shown is {shown}"
                        );
                        let _ = answered.send(());
                    }
                    Err(status) => {
                        // The process may need a moment to exit, but must not respond anymore.
                        for _ in 0..50 {
                            let again = latest(&reader);
                            assert!(again.is_err(), "answered {again:?} after {status:?}");
                        }
                        return;
                    }
                }
                assert!(!ending, "a node with a failed journal responds");
            }
        });
        first_answer.recv().expect("a read succeeds before the first write");
        let mut acknowledged = Vec::new();
        let failed = loop {
            match submit(client) {
                Ok(answer) => {
                    let run = answer.into_inner().run;
                    last.store(run, Ordering::SeqCst);
                    acknowledged.push(run);
                }
                Err(status) => break status,
            }
            assert!(acknowledged.len() < 1000, "no write has failed");
        };
        assert!(
            latest(client).is_err(),
            "a node with a failed journal responds, though a submit had {failed:?}"
        );
        over.store(true, Ordering::SeqCst);
        read.join().unwrap();
        acknowledged
    })
}

/// The highest run number that is shown.
fn latest(client: &RetryingClient) -> Result<u64, Box<Status>> {
    let request = ListRunsRequest { all: true, limit: 1, ..Default::default() };
    let shown = client.once(|mut rpc: Rpc| async move { rpc.list_runs(request).await })?;
    Ok(shown.into_inner().runs.first().map_or(0, |run| run.run))
}

fn check_all_present(client: &RetryingClient, acknowledged: &[u64]) {
    let shown: Vec<u64> = client.live().iter().map(|run| run.run).collect();
    let missing: Vec<_> = acknowledged.iter().filter(|run| !shown.contains(run)).collect();
    assert!(missing.is_empty(), "acknowledged runs are missing: {missing:?}");
}

/// Two tasks that run while the node fails. One ends before the next start of the node, the other does not.
struct Tasks {
    ends: u64,
    stays: u64,
    pid: u64,
}

impl Tasks {
    fn start(task_log: &TaskLog, victim: &Victim, client: &RetryingClient) -> Tasks {
        let ends = client.submit(&task_log.gated("echo late; exit 3"), "");
        let stays = client.submit(&task_log.job(1, 600.0, "0"), "");
        client.until_state(ends, "running");
        client.until_state(stays, "running");
        until("both have started", || {
            let known = task_log.entries().contains_key(&(stays, 0));
            known && victim.tasks().len() >= 3
        });
        Tasks { ends, stays, pid: task_log.entries()[&(stays, 0)][0].pid }
    }

    /// Lets the first task finish while no node is running.
    fn finish_without_node(&self, task_log: &TaskLog) {
        assert!(runs(self.pid), "a task was killed with the node");
        task_log.open_gate();
    }

    fn check_ended(&self, client: &RetryingClient) {
        let end = client.end(self.ends);
        assert_eq!((end.exit_code, end.summary.as_str()), (3, "failed: exit code 3"));
    }

    fn check_adopted(&self, client: &RetryingClient) {
        self.check_ended(client);
        assert_eq!(client.run(self.ends).elements[0].attempts.len(), 1);
        let output = client.output(self.ends);
        assert!(
            output.iter().any(|chunk| chunk.data == b"late\n" || chunk.stream == 3),
            "its output is there, or a mark that it is not: {output:?}"
        );
        let shown = client.until_state(self.stays, "running");
        assert_eq!(shown.elements[0].attempts.len(), 1);
        assert!(runs(self.pid), "it must be the same process");
    }
}
