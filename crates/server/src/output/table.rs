//! Tables: one line for each row, in aligned columns.
//!
//! Nothing is wrapped: on a terminal only the last column is cut, so that an id can always be copied. If
//! that column would have too little space, optional columns are left out first.

use console::{Term, measure_text_width, pad_str, truncate_str};

use super::foreign::escaped;
use super::one_line;

/// Spaces between two columns.
const GAP: usize = 2;
/// The last column gets this many characters before an optional column gets any.
const LAST_COLUMN: usize = 24;

/// Rows under a header. Cells may have colors.
#[derive(Debug)]
pub struct Table {
    columns: Vec<&'static str>,
    /// Columns that a narrow terminal does not show; the first one is left out first.
    optional: &'static [&'static str],
    /// Longest cell of the last column, in characters.
    last_chars: Option<usize>,
    rows: Vec<Row>,
}

#[derive(Debug)]
struct Row {
    cells: Vec<String>,
    /// Whether its last cell was longer than the table allows.
    is_cut: bool,
}

impl Table {
    /// A table with these columns.
    pub fn new<const N: usize>(columns: [&'static str; N]) -> Self {
        Self {
            columns: Vec::from(columns),
            optional: &[],
            last_chars: None,
            rows: Vec::new(),
        }
    }

    /// Leaves these columns out on a narrow terminal, the first one first.
    pub fn optional(mut self, columns: &'static [&'static str]) -> Self {
        self.optional = columns;
        self
    }

    /// Puts each cell of the last column on one line of at most `chars` characters. These cells must have no colors.
    pub fn cut_at(mut self, chars: usize) -> Self {
        self.last_chars = Some(chars);
        self
    }

    /// Adds a row.
    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        let (mut cells, mut is_cut) = (Vec::from(cells), false);
        if let (Some(chars), Some(last)) = (self.last_chars, cells.last_mut()) {
            is_cut = last.trim().chars().count() > chars;
            *last = one_line(last, chars);
        }
        // Escape the cells here, before the columns are measured. Line ends become spaces, so that no cell adds a row.
        for cell in &mut cells {
            *cell = escaped(cell).replace(['\n', '\t'], " ");
        }
        self.rows.push(Row { cells, is_cut });
    }

    /// The positions of the rows whose end [`Self::render`] does not show, because of [`Self::cut_at`] or the terminal.
    pub fn cut_rows(&self) -> Vec<usize> {
        self.cut_rows_at(terminal_width())
    }

    fn cut_rows_at(&self, width: Option<usize>) -> Vec<usize> {
        let lines = self.lines(width);
        let is_cut = |row: &usize| {
            let needed = measure_text_width(&lines[row + 1]);
            self.rows[*row].is_cut || width.is_some_and(|width| needed > width)
        };
        (0..self.rows.len()).filter(is_cut).collect()
    }

    /// Removes the column with this name if all its cells are empty. Call it after the last row.
    pub fn remove_if_empty(&mut self, name: &str) {
        if let Some(column) = self.columns.iter().position(|known| *known == name)
            && self.rows.iter().all(|row| row.cells[column].is_empty())
        {
            self.columns.remove(column);
            for row in &mut self.rows {
                row.cells.remove(column);
            }
        }
    }

    /// The table as text, for the terminal of standard output or for a pipe.
    pub fn render(&self) -> String {
        self.render_to(terminal_width())
    }

    fn render_to(&self, width: Option<usize>) -> String {
        let lines = self.lines(width);
        let lines: Vec<String> = lines.iter().map(|line| cut(line, width)).collect();
        lines.join("\n")
    }

    /// The header and the rows, with the columns that fit into `width`. The last one may still be too long.
    fn lines(&self, width: Option<usize>) -> Vec<String> {
        let widths: Vec<usize> = (0..self.columns.len())
            .map(|column| self.width_of(column))
            .collect();
        let shown = self.columns_within(width, &widths);
        let headers: Vec<String> = self.columns.iter().map(|name| (*name).to_owned()).collect();
        let rows = self.rows.iter().map(|row| &row.cells);
        let lines = std::iter::once(&headers).chain(rows).map(|cells| {
            let padded = shown.iter().map(|column| {
                pad_str(
                    &cells[*column],
                    widths[*column],
                    console::Alignment::Left,
                    None,
                )
            });
            let line = padded.collect::<Vec<_>>().join(&" ".repeat(GAP));
            line.trim_end().to_owned()
        });
        lines.collect()
    }

    fn width_of(&self, column: usize) -> usize {
        let cells = self.rows.iter().map(|row| row.cells[column].as_str());
        let cells = cells.map(measure_text_width);
        cells.max().unwrap_or(0).max(self.columns[column].len())
    }

    /// The positions of the columns that fit, without as many optional ones as necessary.
    fn columns_within(&self, width: Option<usize>, widths: &[usize]) -> Vec<usize> {
        let mut shown: Vec<usize> = (0..widths.len()).collect();
        let mut optional = self.optional.iter();
        let too_wide = |shown: &[usize]| {
            let Some((last, others)) = shown.split_last() else {
                return false;
            };
            let others: usize = others.iter().map(|column| widths[*column] + GAP).sum();
            width.is_some_and(|width| others + widths[*last].min(LAST_COLUMN) > width)
        };
        while too_wide(&shown)
            && let Some(name) = optional.next()
        {
            shown.retain(|column| self.columns[*column] != *name);
        }
        shown
    }
}

/// The columns of the terminal, if standard output is one.
fn terminal_width() -> Option<usize> {
    let (_, columns) = Term::stdout().size_checked()?;
    Some(usize::from(columns)).filter(|columns| *columns > 0)
}

/// A line that fits into the terminal of standard output.
pub fn fitted(line: &str) -> String {
    cut(&escaped(line), terminal_width())
}

fn cut(line: &str, width: Option<usize>) -> String {
    match width {
        Some(width) => truncate_str(line, width, "…").into_owned(),
        None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0199d3a0-1f2e-7c3b-9a4d-5e6f708192a3";

    fn runs() -> Table {
        let columns = ["RUN", "STATUS", "STEPS", "CREATED", "TOOK", "GOAL"];
        let mut table = Table::new(columns).optional(&["TOOK", "CREATED"]);
        let goal = "The total of an order, with shipping and tax, for a customer abroad";
        let status = &*crate::output::COLORS.good("completed");
        let row = [ID, status, "4/4", "2026-12-17T18:31:00Z", "1.25 s", goal];
        table.row(row.map(str::to_owned));
        table
    }

    #[test]
    fn every_row_is_one_line_with_a_whole_id_at_any_width() {
        for width in [40, 80, 100, 200] {
            let text = runs().render_to(Some(width));
            let lines: Vec<&str> = text.lines().collect();
            assert_eq!(lines.len(), 2, "{text}");
            for line in &lines {
                assert!(measure_text_width(line) <= width, "{width}: {line}");
            }
            assert!(lines[1].starts_with(ID), "{width}: {text}");
            assert!(lines[0].starts_with("RUN  "), "{text}");
        }
    }

    #[test]
    fn reports_the_rows_that_it_cuts() {
        let mut table = Table::new(["STEP", "TEXT"]).cut_at(10);
        for text in ["a", "0123456789", "0123456789a"] {
            table.row(["ask".to_owned(), text.to_owned()]);
        }
        assert_eq!(table.cut_rows_at(None), [2]);
        assert_eq!(table.cut_rows_at(Some(16)), [2]);
        assert_eq!(table.cut_rows_at(Some(15)), [1, 2]);
        assert!(table.render_to(None).ends_with("012345678…"));
    }

    #[test]
    fn a_narrow_terminal_shows_fewer_columns_and_cuts_the_last() {
        let header = |width| runs().render_to(width).lines().next().map(str::to_owned);
        let has = |width, name: &str| header(width).is_some_and(|line| line.contains(name));
        assert!(has(None, "TOOK") && has(Some(200), "TOOK") && !has(Some(100), "TOOK"));
        assert!(has(Some(105), "CREATED") && !has(Some(80), "CREATED"));
        assert!(has(Some(80), "STATUS") && has(Some(80), "GOAL"));
        assert!(runs().render_to(Some(80)).ends_with('…'));
        assert!(runs().render_to(None).ends_with("for a customer abroad"));
    }
}
