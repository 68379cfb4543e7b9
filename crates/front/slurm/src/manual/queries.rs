//! The pages of the commands that show and change what is there.

use super::Page;

const NO_ACCOUNTS: &str =
    "Windlass has no accounts; `windlass share` and `windlass usage` show what owners have used";
const AS_JSON: &str = "`windlass ps --all --json` lists runs";

pub(super) const SQUEUE: Page = Page {
    harmless: &[
        "-a,--all --array-unique --federation --hide --local --only-job-state -P,--priority --sibling -v,--verbose",
    ],
    refused: &[&[
        ("-s,--steps[=]", "the cluster does not know of steps"),
        (
            "-L,--licenses= -R,--reservation=",
            "`windlass lock ls` shows who holds a lock, and `windlass ps --label` finds labels",
        ),
    ]],
    variables: (
        "SQUEUE",
        &[
            "ACCOUNT:account= ARRAY:array NAMES:name= FORMAT:format= FORMAT2:Format= LICENSES:licenses= PARTITION:partition= \
        QOS:qos= SORT:sort= STATES:states= USERS:user=",
        ],
    ),
};

pub(super) const SACCT: Page = Page {
    harmless: &[
        "-L,--allclusters -X,--allocations --federation --local --use-local-uid -v,--verbose --whole-hetjob[=]",
    ],
    refused: &[&[
        ("--json --yaml", AS_JSON),
        (
            "-B,--batch-script --env-vars",
            "`windlass status ID --json` has the script, and the names of the variables",
        ),
        ("-c,--completion -f,--file=", "there is only the history of the cluster"),
        (
            "-x,--associations= -C,--constraints= -F,--flags= -g,--gid= -i,--nnodes= -I,--ncpus= -R,--reason= \
            -K,--timelimit-max= -k,--timelimit-min= -W,--wckeys=",
            "show the field with `--format`, and filter the lines",
        ),
    ]],
    variables: ("SACCT", &["FORMAT:format="]),
};

pub(super) const SCANCEL: Page = Page {
    harmless: &["--ctld -H,--hurry -v,--verbose"],
    refused: &[&[
        ("-i,--interactive", "`squeue` with the same filters shows what would be canceled"),
        ("-R,--reservation= --wckey=", "`windlass ps --label` finds these jobs"),
        ("--sibling=", "there is one cluster"),
    ]],
    variables: (
        "SCANCEL",
        &[
            "ACCOUNT:account= BATCH:batch FULL:full INTERACTIVE:interactive NAME:name= PARTITION:partition= QOS:qos= \
        STATE:state= USER:user= WCKEY:wckey=",
        ],
    ),
};

pub(super) const SCONTROL: Page = Page {
    harmless: &[
        "-a,--all -d,--details --federation -F,--future --hide --local -Q,--quiet --sibling -v,--verbose",
    ],
    refused: &[&[("-u,--uid=", "a call has the rights of its token or its user")]],
    variables: ("SCONTROL", &[]),
};

pub(super) const SINFO: Page = Page {
    harmless: &["-a,--all -e,--exact --federation --hide --local --noconvert -v,--verbose"],
    refused: &[&[(
        "-T,--reservation",
        "there are no reservations by hand; `squeue --start` shows for which jobs room is kept",
    )]],
    variables: ("SINFO", &["FORMAT:format= PARTITION:partition= SORT:sort="]),
};

pub(super) const SSHARE: Page = Page {
    harmless: &[
        "-A,--accounts= -a,--all -n,--noheader -p,--parsable -P,--parsable2 -u,--users= -U,--Users -v,--verbose",
    ],
    refused: &[&[("-l,--long -m,--partition", NO_ACCOUNTS)]],
    variables: ("SSHARE", &[]),
};

pub(super) const SACCTMGR: Page = Page {
    harmless: &[
        "-s,--associations -i,--immediate -n,--noheader -p,--parsable -P,--parsable2 -Q,--quiet -r,--readonly -v,--verbose",
    ],
    refused: &[],
    variables: ("SACCTMGR", &[]),
};

pub(super) const SEFF: Page = Page {
    harmless: &["-v,--verbose"],
    refused: &[&[("-d,--debug", "`sacct -j ID` shows the figures")]],
    variables: ("SEFF", &[]),
};
