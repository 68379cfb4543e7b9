"""Which files are uploaded. The command line is the measure."""

import os
import subprocess
import warnings
from pathlib import Path

import pytest

from windlass import Executor, WindlassError, upload
from windlass.excluded.select import Selector

#: `files` makes empty files, and `rules FILE …` a file of lines.
HELPERS = r"""set -ef
    export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1
    files() { for f; do mkdir -p "$(dirname "$f")"; : > "$f"; done; }
    rules() { f=$1; shift; files "$f"; printf '%s\n' "$@" > "$f"; }
    commit() { git -c user.name=a -c user.email=a@example.org commit -qm one; }
"""
#: Each with the paths to upload.
PROJECTS = {
    "tracked files": (
        """git init -q; rules .gitignore .env '*.csv' build/; rules .git/info/exclude notes
        rules .git/mine '*.swp' '*.pem'; git config core.excludesFile .git/mine
        rules src/.gitignore '!ca.pem'; files .env a.csv b.csv build/deep/kept build/deep/other build.txt
        files src/notes src/a.swp src/ca.pem src/c.csv src/d.csv
        git add -f a.csv build/deep/kept src/c.csv""",
        [".", "src"],
    ),
    "nested repositories": (
        """git init -q; rules .gitignore '*.log' 'vendor*'; git config core.ignoreCase true; files A.LOG
        git init -q vendor; cd vendor; rules .gitignore '*.o'; files a.log a.o b.o; git add -f a.o; commit
        cd ..; git init -q vendor2; files vendor2/a; git add -f vendor""",
        ["."],
    ),
    "own rules": (
        """git init -q; rules .gitignore '*.o' build/ dist/ 'data/*'
        rules .windlassignore tracked '!keep.o' '!build/bin/app' '!dist/' '!data' dist/map '*.{a,b}'
        files tracked keep.o a.o build/bin/app build/bin/test build/keep.o dist/a.o dist/map data/a x.a x.c
        git add tracked""",
        ["."],
    ),
    "named directories": (
        """git init -q; rules .gitignore '*.o' build/ 'data/*' 'models/**'; rules .windlassignore '*.tmp'
        rules cache/.gitignore '*' '!.gitignore'; rules only/.gitignore '*' '!*.c'
        files build/x/a.o build/x/a.tmp data/a models/x/a cache/a only/a.c only/key src/a.c src/a.o""",
        [".", "build", "build/x/.", "data/", "data/.", "models", "cache", "only", "src", "src/a.o"],
    ),
    "patterns": (
        r"""rules .gitignore /top 'a/**/z' '**/deep/x' 'q?' '[!a-c]1' '[z-a]' '*.{a,b}' '\#h' 'sp  ' d/ 'm*n'
        files top s/top a/z a/b/c/z s/a/z deep/x s/deep/x q qq qqq a1 d1 x.a '#h' sp d/f s/d m/n man""",
        ["."],
    ),
    "editors": (
        r"""files a/x a/y b/x b/y c/x c/y; printf '\357\273\277x\r\n' > a/.gitignore
        printf '\377\376x\0\n\0' > b/.windlassignore; printf '# \374\rx\r' > c/.gitignore""",
        ["."],
    ),
}
LIST = ["find", ".", "-type", "f"]


def make(script):
    subprocess.run(["sh", "-c", HELPERS + script], check=True, capture_output=True)


@pytest.mark.parametrize("project", PROJECTS)
def test_the_same_files_are_sent_as_by_the_command_line(client, windlass, project):
    script, paths = PROJECTS[project]
    make(script)
    for path in paths:
        expected = windlass("run", "--upload", path, "--", *LIST).splitlines()
        printed = b"".join(piece.data for piece in client.submit(LIST, files=[path]).output())
        assert sorted(printed.decode().splitlines()) == sorted(expected), path


def test_links_stay_links_that_lead_to_the_same_files():
    make("""files cfg/a; rules .windlassignore hidden; ln -s cfg hidden; ln -s cfg dir; ln -s ../dir/a cfg/b
        ln -s cfg/b chain; ln -s "$PWD/cfg/a" absolute; ln -s hidden/a detour""")
    files = upload.gather(".", Path("to"), Selector(), warns=False)
    assert {name: one.target for name, one in files.items() if isinstance(one, upload.Link)} == {
        "to/dir": "cfg",
        "to/cfg/b": "../dir/a",
        "to/chain": "cfg/b",
        "to/absolute": "cfg/a",
        "to/detour": "cfg/a",
    }


def test_a_rerun_gets_new_content_through_a_link(client):
    make("rules cfg/a.json old; ln -s cfg/a.json config.json")
    run = client.submit(["cp", "config.json", "used"], files=["."])
    assert run.wait()
    make("rules cfg/a.json new")
    with pytest.warns(UserWarning, match="the rest of"):
        again = run.rerun(files=["cfg"])
    assert again.wait()
    assert again.read("used") == b"new\n"


def test_an_executor_leaves_out_what_git_ignores():
    make("git init -q; rules .gitignore .env; files .env lab.py")
    with Executor(files=["."]) as pool:
        found = pool.submit(lambda: [Path(name).exists() for name in (".env", "lab.py")])
        assert found.result(60) == [False, True]


@pytest.mark.parametrize(
    ("script", "problem"),
    [
        ("rules .gitignore .env; files .env; ln -s .env settings", "not to a file that is uploaded"),
        ("ln -s .. above", "not to a file that is uploaded"),
        ("ln -s loop loop", "not to a file that is uploaded"),
        (r"printf 'x\0\n\0' > .gitignore", "line 1 is not text"),
        ("rules .windlassignore a '[z-a]'", "line 2 is not a pattern"),
    ],
)
def test_what_could_send_an_excluded_file_is_refused(client, script, problem):
    make(script)
    with pytest.raises(WindlassError, match=problem):
        client.submit(LIST, files=["."])


def test_what_is_left_out_is_said_once_and_as_by_the_command_line(client):
    make("git init -q lab; rules lab/.gitignore '*.csv' raw; files lab/a.csv lab/b.csv lab/c.csv lab/raw/x/y")
    Path("lab/raw/large").write_bytes(bytes(1500))
    line = [os.environ["BINARY"], "run", "--upload", "lab", "--", "true"]
    note = subprocess.run(line, capture_output=True, text=True, check=True).stderr
    with warnings.catch_warnings(record=True) as shown:
        warnings.simplefilter("always", UserWarning)
        client.submit(["true"], files=["lab"])
        with Executor(files=["lab"]) as pool:
            assert [pool.submit(abs, -1).result(60) for _ in range(2)] == [1, 1]
    of_client, of_executor = (str(one.message) for one in shown if one.category is UserWarning)
    assert of_client in note
    assert "leaves out 5 files, 1.5 KiB: `raw`, `a.csv`, `b.csv` and 1 more" in of_executor


def test_an_ignored_file_that_is_named_too_is_not_left_out(client):
    make("git init -q lab; rules lab/.gitignore local.cfg; files lab/local.cfg")
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        client.submit(["true"], files=["lab", "lab/local.cfg"])


def test_nothing_is_said_about_git_and_caches(client):
    make("git init -q; rules .gitignore __pycache__; files __pycache__/a.pyc")
    with warnings.catch_warnings(record=True) as shown:
        warnings.simplefilter("always", UserWarning)
        client.submit(["true"], files=["."])
    assert not [one for one in shown if one.category is UserWarning]
