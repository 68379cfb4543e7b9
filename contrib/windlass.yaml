# Settings of Windlass: copy this to /etc/windlass/windlass.yaml, or for one
# user to ~/.config/windlass/windlass.yaml, which wins over the former.
#
# A key is the long name of a flag; the flags of a command stand in its section.
# A flag on the command line and a variable, such as WINDLASS_UP_DATA_DIR, win
# over this file. `windlass config check` looks for faults, `windlass config show`
# tells what holds and where it comes from.
#
# A line that begins with `#:` can be taken as it stands, without `#: `.

# The node that commands speak to.
node: 127.0.0.1:7400

up:
  data-dir: /var/lib/windlass
  api: 127.0.0.1:7400
  # For other machines too, over TLS: `api: 0.0.0.0:7400`, and a name of this one.
#:   api-name: [alpha.example.org]
#:   name: alpha
#:   labels: { disk: ssd, zone: b }

  # What the node offers to tasks; without these all that the machine has.
#:   cpus: 8
#:   memory: 16GiB
  # Resources that are only counted: `run --reserve license=1` takes one.
#:   resource: { license: 4 }

  # How long ended runs are kept: days, or as one of the latest runs of a name.
  history-keep: 30,1000
#:   history-keep-failed: 90,1000
#:   history-keep-of: { team-a: "365,10000" }
  history-disk: 10GiB
  output-disk: 10GiB
#:   forward: ["syslog://logs.example.org"]

#:   log: info,journal=debug
#:   log-format: json

# Tokens that are made without `--run-as` let jobs run as this user; without it as
# the node itself does, which may be root.
token:
  create:
    run-as: [nobody]

#: run:
#:   timeout: 24h
#:   env: { LANG: C.UTF-8 }
