//! The `#PBS` lines of a script, as far as Slurm reads them too. What is not understood is left out, as it is there.

use super::script::split;

/// The flags of `sbatch` that they stand for.
pub(super) fn flags(script: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(script);
    let head = text
        .lines()
        .take_while(|line| line.trim().is_empty() || line.trim_start().starts_with('#'));
    let words = head.filter_map(|line| split(line.strip_prefix("#PBS")?)).flatten();
    let mut words = words.map(|word| word.to_string_lossy().into_owned());
    let mut flags = Vec::new();
    while let Some(word) = words.next() {
        let Some((option @ ("-N" | "-o" | "-e" | "-t" | "-J" | "-l"), rest)) =
            word.split_at_checked(2)
        else {
            continue;
        };
        let value =
            if rest.is_empty() { words.next().unwrap_or_default() } else { rest.to_owned() };
        match option {
            "-N" => flags.push(format!("--job-name={value}")),
            "-o" => flags.push(format!("--output={value}")),
            "-e" => flags.push(format!("--error={value}")),
            "-l" => flags.extend(value.split(',').flat_map(resource)),
            _ => flags.push(format!("--array={value}")),
        }
    }
    flags
}

/// Such as `walltime=1:00:00`, `nodes=2:ppn=4` or `select=1:ncpus=8:mem=4gb`.
fn resource(text: &str) -> Vec<String> {
    if let Some(time) = text.strip_prefix("walltime=") {
        // A number alone is seconds.
        return vec![format!("--time={}{time}", if time.contains(':') { "" } else { "0:" })];
    }
    let flag = |part: &str| {
        let (name, value) = part.split_once('=')?;
        let flag = match name {
            "nodes" | "select" => "nodes",
            "ppn" | "mpiprocs" => "ntasks-per-node",
            "ncpus" => "mincpus",
            "procs" => "ntasks",
            "mem" => "mem",
            "pmem" => "mem-per-cpu",
            "gpus" | "ngpus" => "gpus-per-node",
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
}
