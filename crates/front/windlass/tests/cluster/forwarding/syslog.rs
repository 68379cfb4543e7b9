//! `syslog://` and `syslog+tls://`, against rsyslog.

use std::process::Command;

use super::*;

/// rsyslog reads 128 KiB at once, which each of four kills may take with it. A message has over 200 bytes.
const LOST_MAX: usize = 4 * (128 << 10) / 200;
/// It stores what it has read before it reads more, as the guide advises. A new file for each start
/// keeps a line that a kill has torn apart from the next.
const CONFIG: &str = r#"
    global(workDirectory="." net.enableDNS="off" TLS)
    main_queue(queue.type="Direct")
    module(load="imtcp" DRIVER)
    module(load="mmpstrucdata")
    input(type="imtcp" address="ADDRESS" port="PORT")
    template(name="line" type="string" string="TEMPLATE\n")
    if $app-name == "windlass" then { PARSE action(type="omfile" file=`echo $RECEIVED` template="line") }
"#;

/// With `tls`, its certificate is in `cert.pem`.
fn rsyslog(template: &str, tls: bool) -> Server {
    let (root, dir) = (testkit::needs::fetched("rsyslog"), tempfile::tempdir().unwrap());
    let path = dir.path().to_owned();
    Server::start(dir, |address| {
        let made = rcgen::generate_simple_self_signed([address.ip().to_string()]).unwrap();
        fs::write(path.join("cert.pem"), pem("CERTIFICATE", made.cert.der())).unwrap();
        let key = pem("PRIVATE KEY", &made.signing_key.serialize_der());
        fs::write(path.join("key.pem"), key).unwrap();
        let files = r#"defaultNetstreamDriverCAFile="cert.pem"
            defaultNetstreamDriverCertFile="cert.pem" defaultNetstreamDriverKeyFile="key.pem""#;
        let driver =
            r#"streamDriver.name="gtls" streamDriver.mode="1" streamDriver.authMode="anon""#;
        let parse = r#"action(type="mmpstrucdata")"#;
        let config = (CONFIG.replace("TLS", if tls { files } else { "" }))
            .replace("DRIVER", if tls { driver } else { "" })
            .replace("PARSE", if template.contains("$!") { parse } else { "" })
            .replace("ADDRESS", &address.ip().to_string())
            .replace("PORT", &address.port().to_string())
            .replace("TEMPLATE", template);
        fs::write(path.join("config"), config).unwrap();
        let start = r#"lib=$(echo "$0"/usr/lib/*-linux-gnu*); export LD_LIBRARY_PATH=$lib RECEIVED=$PWD/received.$$
            exec "$0/usr/sbin/rsyslogd" -n -C -iNONE -M "$lib/rsyslog" -f "$PWD/config""#;
        let mut command = Command::new("sh");
        command.env_clear().args(["-c", start]).arg(root);
        command
    })
}

fn pem(label: &str, der: &[u8]) -> String {
    let encoded = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, der);
    format!("-----BEGIN {label}-----\n{encoded}\n-----END {label}-----\n")
}

/// The complete lines of all its files.
fn received(server: &Server) -> String {
    let names = fs::read_dir(server.dir.path()).unwrap().map(|file| file.unwrap().file_name());
    let names = names.map(|name| name.into_string().unwrap());
    let files = names.filter(|name| name.starts_with("received.")).map(|name| server.read(&name));
    files.map(|all| all[..all.rfind('\n').map_or(0, |at| at + 1)].to_owned()).collect()
}

fn only_what_it_has_read_is_lost(last: u64) {
    let mut server = rsyslog("%msg%", false);
    let (harness, url) = (Harness::new(), format!("syslog://{}?every=100ms", server.address));
    let mut a = start(&harness, &url);
    print_under_disruptions(&harness, (&mut a, &url), &mut server, last);
    let mut all: Vec<u64> = received(&server).lines().map(|line| line.parse().unwrap()).collect();
    let arrived = all.len();
    all.sort_unstable();
    all.dedup();
    assert!(all.iter().all(|number| (1..=last).contains(number)) && all.contains(&last));
    let lost = last as usize - all.len();
    println!("of {last} lines, {lost} were lost, and {} arrived again", arrived - all.len());
    assert!(lost <= LOST_MAX, "{lost} lines were lost");
}

#[test]
fn lines_arrive_while_rsyslog_is_stopped_and_killed() {
    only_what_it_has_read_is_lost(50_000);
}

#[test]
fn a_million_lines_arrive_while_rsyslog_is_stopped_and_killed() {
    only_what_it_has_read_is_lost(1_000_000);
}

#[test]
fn rsyslog_understands_each_field_over_tls_if_it_is_trusted() {
    let template = "%hostname% %procid% %syslogseverity-text% %$!rfc5424-sd% %msg%";
    let server = rsyslog(template, true);
    let (harness, url) = (Harness::new(), format!("syslog+tls://{}?every=100ms", server.address));
    let mut a = start(&harness, &url);
    let script = "head -c 20000 /dev/zero | tr '\\0' x >&2; printf '\\n5 <1>1 end' >&2";
    run(&harness, &a, &["--name", "nightly", "--array", "7"], script);
    let failing = status(&harness, &a, "a", is_failing).to_string();
    assert!(failing.contains("certificate") && received(&server).is_empty(), "{failing}");

    a.stop();
    let trusted = format!("{url}&ca={}", server.dir.path().join("cert.pem").display());
    a.replace_daemon(start(&harness, &trusted));
    status(&harness, &a, "a", is_up_to_date);
    let (all, mut lines) = (received(&server), Vec::new());
    for line in all.lines() {
        let (data, line) = line.strip_prefix("a 1 err ").unwrap().rsplit_once("} ").unwrap();
        let data = &serde_json::from_str::<Value>(&format!("{data}}}")).unwrap()["windlass@32473"];
        let fields = ["run", "job", "task", "index", "attempt", "node", "stream"];
        let fields = fields.map(|field| data[field].as_str().unwrap()).join(" ");
        assert_eq!(fields, "1 nightly main 7 1 a stderr");
        lines.push(line);
    }
    assert_eq!(lines.pop(), Some("5 <1>1 end"));
    assert!(lines.len() == 4 && lines.concat() == "x".repeat(20_000));
}
