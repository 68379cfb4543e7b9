//! EC2 as far as pools use it. Its instances are processes that run their user data.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine;
use rustix::process::{Pid, Signal, kill_process_group};
use testkit::{Daemon, write_script};

type Form = BTreeMap<String, String>;

/// What happens to a request instead of the usual.
pub(super) enum Fault {
    /// It has its effect, and the connection is closed.
    LostAnswer,
    /// It has none, and gets this status and code.
    Error(u16, &'static str),
}

pub(super) struct Instance {
    request: Form,
    dir: PathBuf,
    /// Its process group, until it is terminated.
    group: Option<Pid>,
    pub(super) is_visible: bool,
    pub(super) is_interrupted: bool,
}

#[derive(Default)]
pub(super) struct Cloud {
    dir: PathBuf,
    pub(super) instances: Vec<Instance>,
    /// How often all instances of the pool were asked for.
    pub(super) lists: usize,
    /// For the next requests of each action.
    pub(super) faults: BTreeMap<&'static str, VecDeque<Fault>>,
}

/// The server. Its instances are terminated on drop.
pub(super) struct Mock {
    pub(super) url: String,
    cloud: Arc<Mutex<Cloud>>,
}

impl Mock {
    pub(super) fn start(dir: PathBuf) -> Mock {
        write_script(&dir.join("bin/shutdown"), r#": > "$HOME/off""#);
        for tool in ["mktemp", "rm", "sleep"] {
            write_script(
                &dir.join("bin").join(tool),
                &format!(r#"PATH=/usr/bin:/bin exec {tool} "$@""#),
            );
        }
        std::os::unix::fs::symlink(testkit::binary(), dir.join("bin/windlass")).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let cloud = Arc::new(Mutex::new(Cloud { dir, ..Cloud::default() }));
        let shared = Arc::downgrade(&cloud);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let Some(cloud) = shared.upgrade() else { return };
                serve(stream, &cloud);
            }
        });
        Mock { url, cloud }
    }

    pub(super) fn cloud(&self) -> MutexGuard<'_, Cloud> {
        self.cloud.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        self.cloud().instances.iter_mut().for_each(Instance::terminate);
    }
}

impl Instance {
    fn start(request: &Form, dir: PathBuf, bin: &Path) -> Instance {
        std::fs::create_dir_all(&dir).unwrap();
        let script =
            base64::engine::general_purpose::STANDARD.decode(&request["UserData"]).unwrap();
        std::fs::write(dir.join("user-data"), script).unwrap();
        let mut shell = testkit::command(Path::new("/bin/sh"), &dir);
        // Nothing else is in the path, so that it can never find the `shutdown` of this machine.
        shell.arg("user-data").env("PATH", bin).env("TMPDIR", &dir);
        shell.env("WINDLASS_UP_DATA_DIR", dir.join("data")).env("WINDLASS_UP_API", "127.0.0.1:0");
        let log = std::fs::File::create(dir.join("console")).unwrap();
        let mut child = shell.stdout(Stdio::null()).stderr(log).process_group(0).spawn().unwrap();
        assert!(child.wait().unwrap().success(), "the user data returns at once");
        let (request, group) = (request.clone(), Some(Pid::from_child(&child)));
        Instance { request, dir, group, is_visible: false, is_interrupted: false }
    }

    pub(super) fn runs(&self) -> bool {
        self.group.is_some() && !self.dir.join("off").exists()
    }

    fn terminate(&mut self) {
        if let (true, Some(group)) = (self.runs(), self.group.take()) {
            let _ = kill_process_group(group, Signal::KILL);
        }
        Daemon::new(self.dir.join("data")).kill_supervisor();
    }

    fn xml(&self, number: usize) -> String {
        let tag = |at: u32| {
            let [key, value] = ["Key", "Value"]
                .map(|part| self.request.get(&format!("TagSpecification.1.Tag.{at}.{part}")));
            Some(format!("<item><key>{}</key><value>{}</value></item>", key?, value?))
        };
        let (tags, state) = (
            (1..).map_while(tag).collect::<String>(),
            if self.runs() { "running" } else { "terminated" },
        );
        format!(
            "<instancesSet><item><instanceId>i-{number}</instanceId><instanceState><name>{state}</name></instanceState><tagSet>{tags}</tagSet></item></instancesSet>"
        )
    }
}

impl Cloud {
    fn answer(&mut self, form: &Form) -> Result<String, (u16, &'static str)> {
        match form["Action"].as_str() {
            _ if form.contains_key("DryRun") => Err((412, "DryRunOperation")),
            "RunInstances" => {
                let is_same = |one: &Instance| one.request["ClientToken"] == form["ClientToken"];
                let number =
                    self.instances.iter().position(is_same).unwrap_or(self.instances.len());
                if number == self.instances.len() {
                    let dir = self.dir.join(format!("i-{number}"));
                    self.instances.push(Instance::start(form, dir, &self.dir.join("bin")));
                }
                let instance = &self.instances[number];
                (instance.request == *form)
                    .then(|| instance.xml(number))
                    .ok_or((400, "IdempotentParameterMismatch"))
            }
            // One instance on each page, and no filter is applied.
            "DescribeInstances" => {
                let number: usize = form.get("NextToken").map_or(0, |token| token.parse().unwrap());
                let is_for_one = form.values().any(|value| value == "tag:windlass:machine");
                self.lists += usize::from(number == 0 && !is_for_one);
                let Some(instance) = self.instances.get(number) else {
                    return Ok("<reservationSet/>".into());
                };
                let item =
                    instance.is_visible.then(|| format!("<item>{}</item>", instance.xml(number)));
                Ok(format!(
                    "<reservationSet>{}</reservationSet><nextToken>{}</nextToken>",
                    item.unwrap_or_default(),
                    number + 1
                ))
            }
            "DescribeSpotInstanceRequests" => {
                let request = |(number, one): (usize, &Instance)| {
                    let code =
                        if one.is_interrupted { "marked-for-termination" } else { "fulfilled" };
                    format!(
                        "<item><instanceId>i-{number}</instanceId><status><code>{code}</code></status></item>"
                    )
                };
                let requests: String = self.instances.iter().enumerate().map(request).collect();
                Ok(format!("<spotInstanceRequestSet>{requests}</spotInstanceRequestSet>"))
            }
            "TerminateInstances" => {
                self.instances[form["InstanceId.1"][2..].parse::<usize>().unwrap()].terminate();
                Ok(String::new())
            }
            _ => Err((400, "InvalidAction")),
        }
    }
}

fn serve(mut stream: TcpStream, cloud: &Mutex<Cloud>) -> Option<()> {
    let form = read(&stream)?;
    let mut cloud = cloud.lock().ok()?;
    let answer = match cloud.faults.get_mut(form["Action"].as_str()).and_then(VecDeque::pop_front) {
        Some(Fault::Error(status, code)) => Err((status, code)),
        Some(Fault::LostAnswer) => return cloud.answer(&form).ok().map(drop),
        None => cloud.answer(&form),
    };
    let (status, body) = match answer {
        Ok(body) => (200, format!("<Response><requestId>1</requestId>{body}</Response>")),
        Err((status, code)) => (
            status,
            format!(
                "<Response><Errors><Error><Code>{code}</Code><Message>no</Message></Error></Errors></Response>"
            ),
        ),
    };
    write!(
        stream,
        "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    )
    .ok()
}

fn read(stream: &TcpStream) -> Option<Form> {
    let mut reader = BufReader::new(stream);
    let head = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let head: Vec<String> = head.map(|line| line.to_lowercase()).collect();
    let mut body =
        vec![0; head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok())?];
    reader.read_exact(&mut body).ok()?;
    let decode = |text: &str| {
        let mut parts = text.split('%');
        let first = parts.next().unwrap().to_owned();
        parts.fold(first, |text, part| {
            format!("{text}{}{}", u8::from_str_radix(&part[..2], 16).unwrap() as char, &part[2..])
        })
    };
    let body = String::from_utf8(body).ok()?;
    body.split('&')
        .map(|pair| pair.split_once('=').map(|(name, value)| (decode(name), decode(value))))
        .collect()
}
