//! A machine whose users come from a real LDAP server: a mount namespace with a name service of its own.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::{binary, command, needs, until, wrap};

/// The people in the directory, with their ids. `ann` and `bob` are in the group `lab`.
pub const PEOPLE: [(&str, u32); 3] = [("ann", 5001), ("bob", 5002), ("eve", 5003)];
/// The id of that group.
pub const LAB: u32 = 6000;

/// Gives the namespace its own `/etc` and `/run`, and becomes the name service.
const NAME_SERVICE: &str = r#"set -e
mount -t tmpfs tmpfs /run && mkdir /run/nslcd /run/etc && cp -a /etc/. /run/etc && mount --bind /run/etc /etc
printf 'passwd: files ldap\ngroup: files ldap\nhosts: files\n' > /etc/nsswitch.conf
printf 'uri %s\nbase dc=lab\nreconnect_sleeptime 1\nreconnect_retrytime 1\ncache dn2uid off\n' "$2" > /etc/nslcd.conf
chmod 600 /etc/nslcd.conf
exec "$1/usr/sbin/nslcd" --nofork"#;

/// The server and the name service. Both end on drop.
pub struct Site {
    dir: TempDir,
    /// Where their packages are unpacked.
    root: PathBuf,
    server: Option<Child>,
    name_service: Child,
}

impl Site {
    /// Starts both, and waits until the people are known.
    pub fn start() -> Site {
        needs::root();
        let (root, dir) = (needs::fetched("ldap"), tempfile::tempdir().unwrap());
        let path = dir.path();
        // Other users cannot reach the target directory.
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        let module =
            libraries(&root).map(|dir| dir.join("libnss_ldap.so.2")).find(|it| it.exists());
        fs::copy(module.unwrap(), path.join("libnss_ldap.so.2")).unwrap();
        let program = path.join("windlass");
        fs::hard_link(binary(), &program)
            .or_else(|_| fs::copy(binary(), &program).map(drop))
            .unwrap();
        fs::create_dir(path.join("data")).unwrap();
        fs::write(path.join("slapd.conf"), configuration(&root, path)).unwrap();
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", NAME_SERVICE, "sh"]).arg(&root).arg(url(path));
        let name_service = unshare.stdin(Stdio::null()).spawn().unwrap();
        let mut site = Site { dir, root, server: None, name_service };
        site.start_server();
        site.change(&entries(site.dir.path()));
        site.until_known("ann");
        site
    }

    /// Starts the server, with the entries that it had.
    pub fn start_server(&mut self) {
        let mut slapd = self.tool("usr/sbin/slapd");
        slapd
            .args(["-d", "0", "-h", &url(self.dir.path()), "-f"])
            .arg(self.dir.path().join("slapd.conf"));
        self.server = Some(slapd.spawn().unwrap());
        until("the server listens", || {
            std::os::unix::net::UnixStream::connect(self.dir.path().join("ldapi")).is_ok()
        });
    }

    /// Ends the server, so that lookups fail at once.
    pub fn stop_server(&mut self) {
        if let Some(mut server) = self.server.take() {
            let _ = (server.kill(), server.wait());
        }
    }

    /// Stops or continues the server, so that lookups hang meanwhile.
    pub fn set_frozen(&self, is_frozen: bool) {
        let signal = if is_frozen { Signal::STOP } else { Signal::CONT };
        kill_process(Pid::from_child(self.server.as_ref().unwrap()), signal).unwrap();
    }

    /// Makes the changes of an LDIF text. An entry without `changetype` is added.
    pub fn change(&self, ldif: &str) {
        let file = self.dir.path().join("change.ldif");
        fs::write(&file, ldif).unwrap();
        let mut modify = self.tool("usr/bin/ldapmodify");
        modify.args([
            "-a",
            "-x",
            "-D",
            "cn=admin,dc=lab",
            "-w",
            "admin",
            "-H",
            &url(self.dir.path()),
            "-f",
        ]);
        let output = modify.arg(file).output().unwrap();
        assert!(output.status.success(), "{}", crate::text(&output.stderr));
    }

    /// Waits until the name service has this user.
    pub fn until_known(&self, name: &str) {
        let mut getent = command(Path::new("getent"), self.dir.path());
        getent.args(["passwd", name]);
        until("the user is known", || self.enter(&getent).output().unwrap().status.success());
    }

    /// The same command on this machine.
    pub fn enter(&self, inner: &Command) -> Command {
        self.enter_with(&[], inner)
    }

    /// The same, started by one of the [`PEOPLE`].
    pub fn enter_as(&self, name: &str, inner: &Command) -> Command {
        let uid = uid(name).to_string();
        self.enter_with(&["--setuid", &uid, "--setgid", &uid], inner)
    }

    fn enter_with(&self, flags: &[&str], inner: &Command) -> Command {
        let pid = self.name_service.id().to_string();
        let directory = format!("--wd={}", inner.get_current_dir().unwrap().display());
        let mut command =
            wrap(&[&["nsenter", "--mount", "--target", &pid, &directory], flags].concat(), inner);
        command.env("LD_LIBRARY_PATH", self.dir.path());
        command
    }

    /// The home directory of one of the [`PEOPLE`].
    pub fn home(&self, name: &str) -> PathBuf {
        let home = self.dir.path().join(name);
        fs::create_dir_all(&home).unwrap();
        std::os::unix::fs::chown(&home, Some(uid(name)), Some(uid(name))).unwrap();
        home
    }

    /// The program, where every user can start it.
    pub fn program(&self) -> PathBuf {
        self.dir.path().join("windlass")
    }

    /// A command of one of the [`PEOPLE`], in their home directory. It needs no name service.
    pub fn command_of(&self, name: &str, program: &Path) -> Command {
        let mut command = command(program, &self.home(name));
        command.env("USER", name).uid(uid(name)).gid(uid(name));
        command
    }

    fn tool(&self, path: &str) -> Command {
        let mut command = Command::new(self.root.join(path));
        command.env("LD_LIBRARY_PATH", std::env::join_paths(libraries(&self.root)).unwrap());
        command.stdin(Stdio::null());
        command
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.stop_server();
        let _ = (self.name_service.kill(), self.name_service.wait());
    }
}

/// The id of one of the [`PEOPLE`].
pub fn uid(name: &str) -> u32 {
    PEOPLE.iter().find(|(known, _)| *known == name).unwrap().1
}

fn libraries(root: &Path) -> impl Iterator<Item = PathBuf> {
    let system = format!("{}-linux-gnu", std::env::consts::ARCH);
    ["lib", "usr/lib"].map(|dir| root.join(dir).join(&system)).into_iter()
}

fn url(dir: &Path) -> String {
    format!("ldapi://{}", dir.join("ldapi").to_str().unwrap().replace('/', "%2F"))
}

fn configuration(root: &Path, dir: &Path) -> String {
    let (root, dir) = (root.display(), dir.display());
    let schemas = ["core", "cosine", "nis"]
        .map(|name| format!("include {root}/etc/ldap/schema/{name}.schema\n"));
    format!(
        "{}modulepath {root}/usr/lib/ldap\nmoduleload back_mdb.so\ndatabase mdb\nsuffix dc=lab\n\
         rootdn cn=admin,dc=lab\nrootpw admin\ndirectory {dir}/data\n",
        schemas.concat()
    )
}

fn entries(dir: &Path) -> String {
    let person = |(name, uid): (&str, u32)| {
        format!(
            "dn: uid={name},dc=lab\nobjectClass: account\nobjectClass: posixAccount\ncn: {name}\nuid: {name}\n\
             uidNumber: {uid}\ngidNumber: {uid}\nhomeDirectory: {}\nloginShell: /bin/sh\n\n",
            dir.join(name).display()
        )
    };
    format!(
        "dn: dc=lab\nobjectClass: domain\ndc: lab\n\n{}\
         dn: cn=lab,dc=lab\nobjectClass: posixGroup\ncn: lab\ngidNumber: {LAB}\nmemberUid: ann\nmemberUid: bob\n",
        PEOPLE.map(person).concat()
    )
}
