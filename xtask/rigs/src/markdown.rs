//! Writes the tables and generated parts of Markdown pages.

/// The head of a table.
pub(crate) fn head(titles: &[impl AsRef<str>]) -> String {
    row(titles) + "|" + &"---|".repeat(titles.len()) + "\n"
}

/// One row of a table. A cell may contain line breaks and `|`.
pub(crate) fn row(cells: &[impl AsRef<str>]) -> String {
    let cell = |text: &str| one_line(text).replace('|', "\\|");
    let cells: Vec<_> = cells.iter().map(|text| cell(text.as_ref())).collect();
    format!("| {} |\n", cells.join(" | "))
}

/// The words of the text, with one space between them.
pub(crate) fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The page with `part` between the mark `begin` and the next end mark, if it has both.
pub(crate) fn with_part(page: &str, begin: &str, part: &str) -> Option<String> {
    const END: &str = "<!-- to here -->";
    let (before, rest) = page.split_once(begin)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{begin}\n\n{part}\n{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_one_part_keeps_the_parts_around_it() {
        let page = |b| format!("A a<!-- to here -->B\n\n{b}\n<!-- to here -->C c<!-- to here -->");
        assert_eq!(with_part(&page("old"), "B", "new"), Some(page("new")));
        assert_eq!(with_part(&page("old"), "D", "new"), None);
    }

    #[test]
    fn a_cell_with_bars_and_line_breaks_stays_one_cell() {
        assert_eq!(row(&["`a|b`", "c\n  d"]), "| `a\\|b` | c d |\n");
    }
}
