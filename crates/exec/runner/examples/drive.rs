//! Benchmarks a supervisor alone: `drive EMPTY-DIR COUNT SLOTS [noop]` runs `/bin/true` COUNT
//! times, SLOTS at once, for a minimal daemon, and prints the seconds that it took. With `noop`, no
//! processes are started.

use std::io::{Read, Write};
use std::path::Path;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use model::{Resources, TaskSpec};
use proto::job::AssignedElement;
use proto::supervisor::{
    Forget, Greeting, Shutdown, Start, ToSupervisor, from_supervisor::Kind as Event,
    to_supervisor::Kind as Request,
};
use runner::client::{self, Decoder, encode};

fn main() -> ExitCode {
    if let Some(code) = runner::supervisor::start(std::env::args_os().skip(1)) {
        return code;
    }
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let number = |text: &str| text.parse().expect("a number");
    match args[..] {
        [dir, count, places] | [dir, count, places, "noop"] => {
            let noop = args.len() > 3;
            let took = drive(Path::new(dir), number(count), number(places), noop);
            println!("{:.6}", took.expect("the supervisor works").as_secs_f64());
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!("usage: drive EMPTY-DIR COUNT PLACES [noop]");
            ExitCode::from(2)
        }
    }
}

/// How long the supervisor takes if the daemon forgets each attempt at once.
fn drive(dir: &Path, count: u32, places: u32, noop: bool) -> std::io::Result<Duration> {
    let id = model::NodeId(uuid::Uuid::new_v4());
    let exe = std::env::current_exe()?;
    let mut supervisor = client::launch(&exe, dir, id).map_err(std::io::Error::other)?;
    let mut stream = loop {
        match client::connect(dir) {
            Ok(stream) => break stream,
            Err(_) if supervisor.try_wait()?.is_none() => thread::sleep(Duration::from_millis(2)),
            Err(error) => return Err(std::io::Error::other(error)),
        }
    };
    stream.set_nonblocking(false)?;

    let capacity = Resources { cpu_milli: 1000 * u64::from(places), memory_bytes: 0 };
    let version = proto::SUPERVISOR_VERSION;
    let ask = |kind| encode(&ToSupervisor { kind: Some(kind) });
    stream.write_all(&ask(Request::Greeting(Greeting {
        version,
        capacity: Some(capacity.into()),
    })))?;

    let begin = Instant::now();
    let items = (0..count).map(|index| AssignedElement { index, attempt: 1, item: None }).collect();
    let mut spec = TaskSpec::new(vec!["/bin/true".into()]);
    spec.runner = if noop { model::Runner::Noop } else { model::Runner::Process };
    let spec = Some((&spec).into());
    stream.write_all(&ask(Request::Start(Start {
        epoch: 1,
        seq: 1,
        run: 1,
        items,
        spec,
        ..Start::default()
    })))?;

    let mut decoder = Decoder::new();
    let mut ended = 0;
    let mut buffer = vec![0; 65536];
    while ended < count {
        let length = stream.read(&mut buffer)?;
        decoder.push(&buffer[..length]);
        let mut attempts = Vec::new();
        while let Some(message) = decoder.next_message().map_err(std::io::Error::other)? {
            if let Some(Event::Ended(ended)) = message.kind {
                attempts.extend(ended.attempt);
            }
        }
        ended += attempts.len() as u32;
        stream.write_all(&ask(Request::Forget(Forget { attempts })))?;
    }
    let took = begin.elapsed();

    stream.write_all(&ask(Request::Shutdown(Shutdown {})))?;
    supervisor.wait()?;
    Ok(took)
}
