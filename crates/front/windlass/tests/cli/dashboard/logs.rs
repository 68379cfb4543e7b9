//! Output that was written for a terminal.

use super::*;
use crate::node::Home;

/// Feeds a text in pieces of every size, and returns the distinct results, with looks as `{classes:text}`.
const READ: &str = "
const [{ Lines }, text] = [await import('./lib/lines.js'), arguments[0]];
const results = Array.from(text, (_, size) => {
    const lines = new Lines();
    for (let at = 0; at < text.length; at += size + 1) lines.add({ stream: 'stdout', data: text.slice(at, at + size + 1) });
    const look = (line, at) => lines.looksOf(line).find(({ from, to }) => from <= at && at < to)?.classes;
    const mark = (line) => (character, at) => {
        const own = look(line, at);
        return `${own && own !== look(line, at - 1) ? `{${own}:` : ''}${character}${own && own !== look(line, at + 1) ? '}' : ''}`;
    };
    return lines.texts.map((own, line) => [...own].map(mark(line)).join('')).join('|');
});
return [...new Set(results)];";

#[test]
fn colors_and_redrawn_lines_do_not_depend_on_where_chunks_end() -> Result<()> {
    let node = Home::new().up();
    let browser = logged_in(&node)?;
    for (written, shown) in [
        ("a\n\nb", "a||b"),
        ("dos\r\nlines\r\n", "dos|lines"),
        ("\r 10%\r 55%\r100%\ndone\n", "100%|done"),
        ("working\r\x1b[Kok\n\x1b[2K\x1b[1Gnext", "ok|next"),
        ("1/3\x08\x08\x083/3", "3/3"),
        ("a 1\nb 1\x1b[A\ra 2\nb 2\nend", "a 2|b 2|end"),
        ("a 1\nb 1\n\x1b[2Aa 2\nb 2\nend", "a 2|b 2|end"),
        ("\x1b[1;31mError\x1b[22m: x\ny\x1b[0m z", "{bold red:Error}{red:: x}|{red:y} z"),
        ("\x1b[31mold\r\x1b[mnew\x1b(B\x1b[?25h", "new"),
        ("\x1b[38;5;46ma\x1b[38;2;20;40;250mb\x1b[39;41mc", "{green:a}{blue:b}{on-red:c}"),
        // Nothing can be made invisible, and no link is made.
        ("\x1b[8;30;40mhidden\x1b[37;47m too", "hidden too"),
        ("\x1b]8;;url\x07a\x1b[2J.", "\x1b]8;;url\x07a\x1b[2J."),
    ] {
        assert_eq!(browser.run(READ, &[written.into()])?, json!([shown]), "{written:?}");
    }
    windlass(&node, "run", r"printf '1%%\r\033[32m100%%\033[0m ok\n'");
    browser.go(&at(&node, "runs/1/log?filter=%25+ok"))?;
    browser.until("document.querySelector('.line')?.innerText === '100% ok' && document.querySelector('.line .green')")
}
