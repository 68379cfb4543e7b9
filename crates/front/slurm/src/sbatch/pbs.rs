//! The `#PBS` lines of a script, as far as Slurm reads them too. Other options are left out, as they are there.

use super::script::split;

/// The options that have a value, and the beginnings of the flags that they stand for.
const OPTIONS: [(&str, &str); 10] = [
    ("-N", "--job-name="),
    ("-o", "--output="),
    ("-e", "--error="),
    ("-t", "--array="),
    ("-J", "--array="),
    ("-q", "--partition="),
    ("-a", "--begin="),
    ("-A", "--account="),
    ("-p", "--nice="),
    ("-M", "--mail-user="),
];

/// The flags of `sbatch` that they stand for.
pub(super) fn flags(script: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(script);
    let words = head(&text).filter_map(|line| split(line.strip_prefix("#PBS")?)).flatten();
    let mut words = words.map(|word| word.to_string_lossy().into_owned());
    let mut flags = Vec::new();
    let mut variables = Vec::new();
    while let Some(word) = words.next() {
        let Some((option, rest)) = word.split_at_checked(2) else { continue };
        let mut value =
            || if rest.is_empty() { words.next().unwrap_or_default() } else { rest.to_owned() };
        match option {
            "-h" => flags.push("--hold".to_owned()),
            "-l" => flags.extend(value().split(',').flat_map(resource)),
            "-m" => flags.push(mail_type(&value())),
            "-v" => variables.push(value()),
            "-W" => flags.extend(attribute(&value())),
            _ => {
                let flag = OPTIONS.iter().find(|(own, _)| *own == option);
                flags.extend(flag.map(|(_, flag)| format!("{flag}{}", value())));
            }
        }
    }
    if !variables.is_empty() {
        flags.push(format!("--export=ALL,{}", variables.join(",")));
    }
    flags
}

/// Whether a script has directives for LSF.
pub(super) fn has_bsub_lines(script: &[u8]) -> bool {
    head(&String::from_utf8_lossy(script)).any(|line| line.starts_with("#BSUB"))
}

/// The lines before the first command.
fn head(script: &str) -> impl Iterator<Item = &str> {
    script.lines().take_while(|line| line.trim().is_empty() || line.trim_start().starts_with('#'))
}

/// The flag for letters such as `abe`.
fn mail_type(letters: &str) -> String {
    let known = [('a', "FAIL"), ('b', "BEGIN"), ('e', "END")];
    let asked = known.into_iter().filter(|(letter, _)| letters.contains(*letter));
    let kinds: Vec<_> = asked.map(|(_, kind)| kind).collect();
    if kinds.is_empty() || letters.contains('n') {
        return "--mail-type=NONE".to_owned();
    }
    format!("--mail-type={}", kinds.join(","))
}

/// Such as `depend=afterok:7`.
fn attribute(text: &str) -> Option<String> {
    match text.split_once('=')? {
        ("depend", list) => Some(format!("--dependency={list}")),
        ("umask", mask) => Some(format!("--umask={mask}")),
        _ => None,
    }
}

/// Such as `walltime=1:00:00`, `nodes=2:ppn=4` or `select=1:ncpus=8:mem=4gb`.
fn resource(text: &str) -> Vec<String> {
    if let Some(("walltime" | "cput" | "pcput", time)) = text.split_once('=') {
        // A number alone is seconds.
        return vec![format!("--time={}{time}", if time.contains(':') { "" } else { "0:" })];
    }
    let flag = |part: &str| {
        let (name, value) = part.split_once('=')?;
        let flag = match name {
            "nodes" if value.starts_with(char::is_alphabetic) => "nodelist",
            "nodes" | "select" => "nodes",
            "ppn" | "mpiprocs" => "ntasks-per-node",
            "ncpus" => "mincpus",
            "procs" => "ntasks",
            "mem" => "mem",
            "pmem" => "mem-per-cpu",
            "gpus" | "ngpus" | "naccelerators" => "gpus-per-node",
            "file" => "tmp",
            "nice" => "nice",
            "proc" => "constraint",
            _ => return None,
        };
        Some(format!("--{flag}={value}"))
    };
    text.split(':').filter_map(flag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_time_cpus_and_memory_are_read_and_the_rest_is_left_out() {
        let script = "#!/bin/sh\n#PBS -N nm -j oe\n#PBS -l walltime=1:02:03,mem=1gb -V\n#PBS -lnodes=2:ppn=4:x\n#PBS -l select=1:ncpus=3\n#PBS -q 'open\ntrue\n#PBS -N late";
        assert_eq!(
            flags(script.as_bytes()).join(" "),
            "--job-name=nm --time=1:02:03 --mem=1gb --nodes=2 --ntasks-per-node=4 --nodes=1 --mincpus=3"
        );
    }

    #[test]
    fn mail_is_read() {
        assert_eq!(
            flags(b"#!/bin/sh\n#PBS -m ae -M ann@example.org\n#PBS -mn").join(" "),
            "--mail-type=FAIL,END --mail-user=ann@example.org --mail-type=NONE"
        );
    }

    #[test]
    fn what_decides_when_and_where_a_job_runs_is_read() {
        let script = "#!/bin/sh\n#PBS -h -q long -W depend=afterok:7 -v A=1\n#PBS -vB -l nodes=n1:ppn=2,file=1gb -W x=y";
        assert_eq!(
            flags(script.as_bytes()).join(" "),
            "--hold --partition=long --dependency=afterok:7 --nodelist=n1 --ntasks-per-node=2 --tmp=1gb --export=ALL,A=1,B"
        );
    }
}
