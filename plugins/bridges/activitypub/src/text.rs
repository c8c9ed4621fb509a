//! Plain text to the HTML of notes, and back.

use html2text::render::TrivialDecorator;

/// The longest note, and the most that is kept of somebody else's, in characters.
pub const MAX_NOTE_CHARS: usize = 5000;
const MAX_HTML_CHARS: usize = 32 * 1024;
/// Bounds how deeply a stranger can nest elements.
const MAX_TAGS: usize = 500;

fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('"', "&quot;");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

fn word_to_html(word: &str) -> String {
    let link = word.trim_end_matches(['.', ',', ';', ':', '!', '?', ')']);
    if !link.starts_with("https://") && !link.starts_with("http://") {
        return escape(word);
    }
    let (link, rest) = (escape(link), &word[link.len()..]);
    format!(r#"<a href="{link}" rel="nofollow noopener">{link}</a>{rest}"#)
}

/// Paragraphs, line breaks and links; all else is shown as it was typed.
pub fn to_html(text: &str) -> String {
    let line = |line: &str| Vec::from_iter(line.split(' ').map(word_to_html)).join(" ");
    let paragraph = |lines: &str| {
        let lines = Vec::from_iter(lines.trim().lines().map(line));
        format!("<p>{}</p>", lines.join("<br>"))
    };
    let text = text.replace('\r', "");
    let paragraphs = text.split("\n\n").filter(|lines| !lines.trim().is_empty());
    paragraphs.map(paragraph).collect()
}

/// The words of a stranger's HTML: [`MAX_NOTE_CHARS`] at most, and nothing that steers a terminal.
pub fn from_html(html: &str) -> String {
    let mut tags = 0;
    let within = html.chars().take(MAX_HTML_CHARS).take_while(|c| {
        tags += usize::from(*c == '<');
        tags <= MAX_TAGS
    });
    let reader = html2text::config::with_decorator(TrivialDecorator::new());
    let reader = reader.raw_mode(true).allow_width_overflow();
    let text = reader.string_from_read(String::from_iter(within).as_bytes(), MAX_NOTE_CHARS);
    let harmless = |c: &char| {
        let turns_direction = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        *c == '\n' || !c.is_control() && !turns_direction
    };
    let text = text.unwrap_or_default();
    let kept = text.trim().chars().filter(harmless);
    kept.take(MAX_NOTE_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_cannot_carry_markup_and_reads_back_as_typed() {
        let text = "<script>a & b</script>\nsee https://a.example/?q=\"x\"&y.\n\nBye";
        let html = to_html(text);
        assert!(!html.contains("<script>"));
        assert!(html.contains(r#"href="https://a.example/?q=&quot;x&quot;&amp;y""#));
        assert_eq!(from_html(&html), text);
    }

    #[test]
    fn what_strangers_write_is_short_and_plain() {
        assert_eq!(from_html("<p>a\u{1b}\u{202e}b<script>c</script></p>"), "ab");
        assert!(from_html(&"word ".repeat(50_000)).chars().count() <= MAX_NOTE_CHARS);
        for tag in ["<b>", "<blockquote>", "<table><tr><td>", "<ul><li>"] {
            assert!(from_html(&format!("a{}", tag.repeat(50_000))).starts_with('a'));
        }
    }
}
