//! A small HTML builder that prevents injection: tags and attribute names are constants of the program, and everything
//! else is escaped.

use crate::output::foreign;

/// An HTML text that is being built.
#[derive(Debug, Default)]
pub(super) struct Html(String);

/// The attributes of an element, each with its value; an empty one only has to be there.
type Attributes<'a> = &'a [(&'static str, &'a str)];

impl Html {
    /// A document.
    pub(super) fn document(inside: impl FnOnce(&mut Self)) -> String {
        let mut html = Self("<!doctype html>\n".to_owned());
        html.element("html", &[("lang", "en")], inside);
        html.0
    }

    /// An element with what `inside` adds.
    pub(super) fn element(
        &mut self,
        tag: &'static str,
        attributes: Attributes<'_>,
        inside: impl FnOnce(&mut Self),
    ) {
        self.void(tag, attributes);
        inside(self);
        self.0.push_str("</");
        self.0.push_str(tag);
        self.0.push_str(">\n");
    }

    /// An element with nothing but text.
    pub(super) fn line(&mut self, tag: &'static str, text: &str) {
        self.element(tag, &[], |html| html.text(text));
    }

    /// Writes an element that has a class and contains nothing but text.
    pub(super) fn classed(&mut self, tag: &'static str, class: &'static str, text: &str) {
        self.element(tag, &[("class", class)], |html| html.text(text));
    }

    /// An element that has no end, such as `input`.
    pub(super) fn void(&mut self, tag: &'static str, attributes: Attributes<'_>) {
        self.0.push('<');
        self.0.push_str(tag);
        for (name, value) in attributes {
            self.0.push(' ');
            self.0.push_str(name);
            self.0.push_str("=\"");
            self.value(value);
            self.0.push('"');
        }
        self.0.push('>');
    }

    /// Text that a person reads. Characters that could reorder it, and so disguise what is approved, are made visible.
    pub(super) fn text(&mut self, text: &str) {
        self.value(&foreign::escaped(&text.replace('\0', "\u{fffd}")));
    }

    /// Text that a form sends back, and which therefore keeps all its characters.
    pub(super) fn value(&mut self, text: &str) {
        for character in text.chars() {
            match character {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&#39;"),
                // HTML cannot represent a NUL character.
                '\0' => self.0.push('\u{fffd}'),
                other => self.0.push(other),
            }
        }
    }

    /// The styles of the page. A browser applies them if the page's policy has the same nonce.
    pub(super) fn style(&mut self, nonce: &str, styles: &'static str) {
        self.void("style", &[("nonce", nonce)]);
        self.0.push_str(styles);
        self.0.push_str("</style>\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_never_becomes_markup() {
        let evil = "\"'><script>alert(1)</script>&amp;\0";
        let page = Html::document(|html| {
            html.line("p", evil);
            html.void("input", &[("value", evil), ("required", "")]);
        });
        let escaped = "&quot;&#39;&gt;&lt;script&gt;alert(1)&lt;/script&gt;&amp;amp;\u{fffd}";
        let wanted = format!(
            "<!doctype html>\n<html lang=\"en\"><p>{escaped}</p>\n<input value=\"{escaped}\" \
             required=\"\"></html>\n"
        );
        assert_eq!(page, wanted);
    }
}
