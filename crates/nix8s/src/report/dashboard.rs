//! The screen of `status --watch`: problems, a gauge for the load, the memory and the disk of each machine, and the newest events.

use nix8s_core::health::NEARLY_FULL_PERCENT;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Event;
use nix8s_engine::state::overview::Overview;

use crate::output::Detail;
use crate::output::Output;
use crate::output::Paint;
use crate::output::wrap::truncate_line;
use crate::output::wrap::wrap_lines;
use crate::report::event;
use crate::report::health;
use crate::report::names::compare_naturally;
use crate::report::status;
use crate::report::table;
use crate::report::table::Cell;
use crate::report::waits;

/// Switches to the terminal's alternate screen, which leaves the scrollback alone.
pub const ENTER_SCREEN: &str = "\u{1b}[?1049h";

/// Switches back.
pub const LEAVE_SCREEN: &str = "\u{1b}[?1049l";

/// The terminal widths from which the table has more columns, and wider gauges.
const WIDE_COLUMNS: [usize; 2] = [110, 140];

/// What the screen shows.
pub struct Content<'a> {
    /// Lines that precede the clusters.
    pub notice: &'a str,
    pub overviews: &'a [Overview],
    /// The newest events, oldest first.
    pub events: &'a [Event],
}

/// Renders a whole screen. Each line overwrites the previous one, so the screen does not flicker.
pub fn render_screen(content: &Content<'_>, (columns, rows): (usize, usize), out: &Output) -> String {
    let paint = out.paint;
    let wrap = |text: &str| {
        wrap_lines(&out.adapt_commands(text), columns).lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let mut lines = wrap(content.notice);
    for overview in content.overviews {
        lines.extend(wrap(&status::format_headline(overview, None, paint)));
        let services = overview.health.iter().flat_map(health::describe_services);
        lines.extend(wrap(
            &services
                .map(|(name, text)| format!("{} {text}", paint.dim(name)))
                .collect::<Vec<_>>()
                .join(" · "),
        ));
        let problems = health::render_problems(
            overview.health.iter().flat_map(|it| &it.problems),
            Detail::Normal,
            paint,
        );
        let blocked: Vec<_> =
            status::list_current_waits(overview).into_iter().filter(waits::needs_user).collect();
        let blocked =
            waits::render_lines(&blocked, Detail::Normal, paint).into_iter().map(|line| format!("  {line}"));
        let mut problems = wrap(&problems.into_iter().chain(blocked).collect::<Vec<_>>().join("\n"));
        // The table needs room too.
        problems.truncate(rows / 2);
        lines.extend((!problems.is_empty()).then(String::new).into_iter().chain(problems));
        lines.push(String::new());
        lines.extend(render_table(overview, columns, paint));
        lines.push(String::new());
    }
    let body = rows.saturating_sub(1);
    let hidden = lines.len().saturating_sub(body + 1);
    let room = body.saturating_sub(lines.len() + 1).min(content.events.len());
    if room > 0 {
        lines.push(paint.dim("  EVENTS"));
        lines.extend(
            content.events[content.events.len() - room..]
                .iter()
                .map(|it| format!("  {}", event::render_line(it, paint))),
        );
    }
    lines.resize(body, String::new());
    let more = if hidden > 0 { format!("{hidden} more lines do not fit. ") } else { String::new() };
    lines.push(paint.dim(format_args!("{more}Ctrl-C ends this view, and stops nothing else.")));
    let lines: Vec<String> = lines.iter().map(|line| truncate_line(line, columns)).collect();
    // Wrapping is switched off, in case the terminal has just become narrower.
    format!("\u{1b}[?7l\u{1b}[H\u{1b}[K{}\u{1b}[?7h", lines.join("\n\u{1b}[K"))
}

fn render_table(overview: &Overview, columns: usize, paint: Paint) -> Vec<String> {
    let mut names: Vec<&MachineName> = overview.machines.keys().collect();
    // If not all machines fit, those with problems are visible.
    let is_crowded = names.len() > 12;
    let rank = |name| is_crowded && !status::is_unwell(overview, name);
    names.sort_by(|a, b| rank(*a).cmp(&rank(*b)).then_with(|| compare_naturally(a.as_str(), b.as_str())));
    let is_wide = columns >= WIDE_COLUMNS[0];
    let width = if columns >= WIDE_COLUMNS[1] { 12 } else { 5 };
    let build_row = |name: &MachineName| {
        let (machine, health) = (&overview.machines[name], health::find_machine_health(overview, name));
        let mut row = vec![
            Cell::painted(name.as_str(), |paint, text| paint.bold(text)),
            health::build_status_cell(health),
        ];
        let resources = health.and_then(|it| it.resources);
        let disk = health.and_then(|it| it.find_fullest_disk());
        row.extend([
            build_gauge(resources.map(|it| (it.load_percent(), health::format_load(&it))), width),
            build_gauge(
                resources.map(|it| (it.memory_percent(), format!("{}%", it.memory_percent()))),
                width,
            ),
            build_gauge(disk.map(|it| (it.percent(), format!("{}%", it.percent()))), width),
            Cell::new(resources.as_ref().map(health::format_uptime).unwrap_or_default()),
            status::build_stage_cell(overview, name),
        ]);
        if is_wide {
            let etcd = health
                .and_then(|it| it.etcd)
                .map(|member| if member.is_healthy { "healthy" } else { "not healthy" });
            row.push(Cell::new(status::format_role(machine)));
            row.push(Cell::new(etcd.unwrap_or_default()));
            row.push(Cell::new(machine.version.as_ref().map(ToString::to_string).unwrap_or_default()));
        }
        row
    };
    let headings =
        ["MACHINE", "STATUS", "LOAD", "MEMORY", "DISK", "UPTIME", "STAGE", "ROLE", "ETCD", "VERSION"];
    let rows: Vec<Vec<Cell>> = names.into_iter().map(build_row).collect();
    table::render(&headings[..if is_wide { 10 } else { 7 }], &rows, "  ", paint)
}

/// A bar for a percentage, followed by a label.
fn build_gauge(value: Option<(u8, String)>, width: usize) -> Cell {
    let Some((percent, label)) = value else { return Cell::new("") };
    let filled = (usize::from(percent) * width + 50) / 100;
    let text = format!("{}{} {label:>4}", "█".repeat(filled), "░".repeat(width - filled));
    match percent {
        NEARLY_FULL_PERCENT.. => Cell::painted(text, |paint, text| paint.red(text)),
        75.. => Cell::painted(text, |paint, text| paint.yellow(text)),
        _ => Cell::painted(text, |paint, text| paint.green(text)),
    }
}
