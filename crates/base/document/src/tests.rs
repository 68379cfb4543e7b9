//! Tests of what is read, and of the faults for what is not.

use proptest::prelude::*;

use crate::{Limits, Node, Taken, read, read_items};

const BYTES_MAX: usize = 4 << 20;

fn same_seed() -> ProptestConfig {
    let rng_seed = proptest::test_runner::RngSeed::Fixed(1);
    ProptestConfig { rng_seed, ..ProptestConfig::with_cases(2_000) }
}

/// One of these texts with one or two typos.
fn mistyped(texts: &'static [&'static str]) -> impl Strategy<Value = String> {
    let typo = (any::<prop::sample::Index>(), 0..3_usize, "[-:,?#&*!|>'\"\\[\\]{}a. \n\t]{0,2}");
    (prop::sample::select(texts), prop::collection::vec(typo, 1..3)).prop_map(|(text, typos)| {
        let mut text: Vec<char> = text.chars().collect();
        for (at, removed, inserted) in typos {
            let at = at.index(text.len());
            text.splice(at..text.len().min(at + removed), inserted.chars());
        }
        text.into_iter().collect()
    })
}

fn flat(node: &Node) -> String {
    let join = |parts: Vec<String>| parts.join(" ");
    match node {
        Node::Empty => "-".to_owned(),
        Node::Value(text) => text.clone(),
        Node::List(items) => {
            format!("[{}]", join(items.iter().map(|item| flat(&item.1)).collect()))
        }
        Node::Map(entries) => {
            let entries = entries.iter().map(|(_, key, _, value)| format!("{key}={}", flat(value)));
            format!("{{{}}}", join(entries.collect()))
        }
    }
}

#[track_caller]
fn check(text: &str, expected: &str) {
    assert_eq!(flat(&read(text, BYTES_MAX).unwrap()), expected);
}

#[track_caller]
fn check_fault(text: &str, place: &str, words: &str) {
    let shown = read(text, BYTES_MAX).unwrap_err().show("f", text);
    assert!(shown.starts_with(&format!("f:{place}")) && shown.contains(words), "{shown}");
}

#[test]
fn scalars_keep_their_spelling() {
    let scalars = "007 1.10 0x1F 1_000 +5 -0 1e3 12e4567 .inf True no 06:00 99999999999999999999";
    check(&format!("[{}]", scalars.replace(' ', ", ")), &format!("[{scalars}]"));
    check("\u{feff}ä: 1.0\r\nö: [ü, 02] # 3\r\n", "{ä=1.0 ö=[ü 02]}");
    check("a: ~\nb:\nc: 'null'\n1: !!int \"5\"", "{a=- b=- c=null 1=5}");
    check("1.50", "1.50");
}

#[test]
fn a_document_may_be_empty() {
    for text in ["", "\n", "# only this\n", "---\n"] {
        check(text, "-");
    }
    for text in ["a: 1\n---\n", "---\n# b\n---\na: 1\n...\n--- # c\n\n"] {
        check(text, "{a=1}");
    }
}

#[test]
fn json_is_read() {
    check("{\n\t\"a\":\t[1.0,null],\n\t\"b\":\"\\ud83d\\ude00\\/\"\n}", "{a=[1.0 -] b=😀/}");
}

#[test]
fn anchors_and_merge_keys_work() {
    check("a: &n 010\nb: *n", "{a=010 b=010}");
    check("a: &m {x: 1.0, y: [2]}\nb: *m", "{a={x=1.0 y=[2]} b={x=1.0 y=[2]}}");
    check("a: &m {x: 01, y: [02]}\nb: {<<: *m, x: 3}", "{a={x=01 y=[02]} b={x=3 y=[02]}}");
    check("- &a {x: 1}\n- {<<: [*a, {x: 2, y: 2}], '<<': 3}", "[{x=1} {<<=3 x=1 y=2}]");
    check_fault("a: {<<: b}", "1:9", "takes a map");
    check_fault("a: &a [*a]", "1:8", "cannot be used inside the anchor that it refers to");
    let many = format!("- &m {{x: 1}}\n{}", "- {<<: *m}\n".repeat(11_000));
    assert!(read(&many, BYTES_MAX).is_ok());
}

#[test]
fn aliases_that_multiply_are_refused() {
    let level = |n: u32| format!("a{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(9));
    let text = format!("a0: &a0 x\n{}", (1..12).map(level).collect::<String>());
    check_fault(&text, "", "exceed the size limit");
    let long = format!("a: &a {}\nb: [{}]", "x".repeat(1 << 20), "*a, ".repeat(65));
    check_fault(&long, "2:", "the aliases exceed the size limit");
}

#[test]
fn nesting_is_limited() {
    let nested = |depth, inner| format!("{}{inner}{}", "[".repeat(depth), "]".repeat(depth));
    assert!(read(&nested(64, ""), BYTES_MAX).is_ok());
    check_fault(&nested(65, ""), "1:65", "nested more than 64 deep");
    check_fault(&"[".repeat(10_000), "1:", "nested more than 64 deep");
    let by_alias = format!("- &a {}\n- {}", nested(40, ""), nested(40, "*a"));
    check_fault(&by_alias, "2:43", "nested more than 64 deep");
}

#[test]
fn a_value_that_begins_with_an_exclamation_mark_needs_quotes() {
    for (text, place) in [
        ("a: ! (b == c)", "1:4"),
        ("a: !(b == c)", "1:4"),
        ("a: !${b}", "1:"),
        ("a: ! 'b'", "1:4"),
        ("a: [b, !c]", "1:8"),
        ("a: [test, !, -f, b]", "1:11"),
        ("a: !int 5", "1:4"),
        ("a: !!b c", "1:4"),
        ("a: !b!c d", "1:"),
        ("a: !Ref {b: c}", "1:4"),
        ("a: !!str [b]", "1:4"),
        ("a: !include |\n  b", "1:4"),
        ("!a b: c", "1:1"),
        ("--- !a\nb: c", "1:5"),
    ] {
        check_fault(text, place, "begins with `!` needs quotes");
    }
    check("a: '!b'\nc: d != !e\nf: |\n  ! g", "{a=!b c=d != !e f=! g\n}");
    check("!!map {a: !!str null, b: !!null '', c: !!seq [!!binary w6Q=]}", "{a=null b=- c=[ä]}");
}

#[test]
fn the_items_of_the_long_list_have_a_budget_each() {
    let limits = Limits { bytes_max: BYTES_MAX, values_max: 20 };
    let text = |items: usize, rest: usize| {
        let item = format!("- [{}]\n", "a,".repeat(items));
        format!("t:\n{}u: [{}]", item.repeat(2_000), "b,".repeat(rest))
    };
    for (text, is_read) in [(text(19, 1), true), (text(20, 1), false), (text(19, 20), false)] {
        let read = read_items(&text, limits, "t", |_, _| Taken::Dropped);
        assert_eq!(
            read.map(|root| flat(&root.unwrap())).ok(),
            is_read.then(|| "{t=[] u=[b]}".into())
        );
    }
}

#[test]
fn items_are_kept_as_their_taker_wants() {
    let limits = Limits { bytes_max: BYTES_MAX, values_max: 100 };
    let read = |text: &str| {
        let take = |_, item: Node| match flat(&item).as_str() {
            "drop" => Taken::Dropped,
            "stop" => Taken::Stop,
            _ => Taken::Kept(item),
        };
        read_items(text, limits, "t", take).unwrap().as_ref().map(flat)
    };
    assert_eq!(read("t: [a, &d drop, *d]\nu: {t: [drop]}").unwrap(), "{t=[a] u={t=[drop]}}");
    assert_eq!(read("t: &t [drop]\nu: *t").unwrap(), "{t=[drop] u=[drop]}");
    assert_eq!(read("t:\n- stop\n- [what is not read"), None);
    assert!(read(&format!("t: [{}]", "a,".repeat(103))).unwrap().ends_with(" a - -]}"));
}

const WITH_LONG_LIST: [&str; 3] = [
    "a: &a {b: ä}\nt:\n  - <<: *a\n    t: [b]\n  - &c\n    n: |\n      c\n  - *c\nf: {t: [g]}\n",
    "t:\r\n- n: 1\r\n- n: 2\r\n  a:\r\n  - b\r\nc: d\r\n",
    "{\"t\":[{\"n\":1},{\"n\":[2]}],\"a\":1}",
];

proptest! {
    #![proptest_config(same_seed())]

    #[test]
    fn values_and_faults_are_the_same_item_by_item(text in mistyped(&WITH_LONG_LIST)) {
        let limits = Limits { bytes_max: BYTES_MAX, values_max: 1_000 };
        let by_items = read_items(&text, limits, "t", |_, item| Taken::Kept(item));
        prop_assert_eq!(by_items, read(&text, BYTES_MAX).map(Some), "{:?}", text);
    }
}

/// It has too many values for a quadratic search.
#[test]
fn a_large_document_on_one_line_is_read() {
    let text = format!("{{\"a\":[{}1]}}", "1.50,".repeat(260_000));
    let Ok(Node::Map(entries)) = read(&text, BYTES_MAX) else { panic!() };
    assert!(matches!(&entries[0].3, Node::List(items) if items.len() == 260_001));
    assert!(read(&text, 100).unwrap_err().problem.ends_with("exceeds the limit of 100"));
}

#[test]
fn syntax_errors_name_their_cause() {
    check_fault("PATH: 1\nPATH: 2", "2:1", "PATH");
    check_fault("a: 1\n---\nb: 2", "3:1", "second document");
    check_fault("a:\n\tb: 1", "2:", "not with tabs");
    check_fault("cron: */5 * * * *", "1:7", "needs quotes");
    check_fault("a: [b, *.txt]", "1:8", "`*.txt` needs quotes");
    check_fault("a: {{ b }}", "1:5", "needs quotes");
    check_fault("cron: @daily", "1:7", "needs quotes");
    check_fault("a: [b, ${c}]", "1:", "needs quotes");
    check_fault("```yaml\na: 1\n```", "1:1", "Markdown");
    check_fault("{\n// a\n\"b\": 1}", "2:1", "a comment begins");
    check_fault("a:\u{a0}1\nb: 2", "2:", "U+00A0");
    check_fault("a: 1\nb\0: 2", "2:2", "NUL");
}

#[test]
fn characters_that_only_look_like_syntax_are_refused() {
    check_fault("a: [echo, “b, c”]", "1:11", "typographic");
    check_fault("a:\n\u{a0}\u{a0}b: 1", "2:1", "U+00A0");
    check_fault("a: b\u{200b}", "1:4", "U+200B");
    check("a: \"“b”\"\nc: it’s\nd: |\n  “e”\n", "{a=“b” c=it’s d=“e”\n}");
}

#[test]
fn brackets_within_a_list_need_quotes() {
    check_fault("needs: [fetch, crunch[*]]", "1:", "a value with `[*]` needs quotes");
}
