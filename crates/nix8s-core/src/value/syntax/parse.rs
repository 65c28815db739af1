//! Parses YAML 1.2, which includes JSON, into a tree with places. Limits stop hostile input early.

mod cause;
pub mod kubernetes;
pub mod manifest_limits;
pub mod scalar;
mod size;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use granit_parser::Event;
use granit_parser::Parser;
use granit_parser::ScalarStyle;
use granit_parser::Tag;

use super::code;
use super::report::Path;
use super::report::Problem;
use super::report::Report;
use super::report::quote_for_message;
use super::text;
use super::tree::Entry;
use super::tree::Span;
use super::tree::Tree;
use super::tree::Value;

/// The maximum size of one source, in bytes. A document of 100,000 machines is several times smaller.
pub const SOURCE_MAX: usize = 64 << 20;
/// The maximum nesting depth, so that code which walks a tree may recurse. The deepest key of nix8s is at level ten; the other
/// levels are for raw Helm values and NixOS options.
const DEPTH_MAX: usize = 100;
/// The maximum number of values in one source, so that 64 MiB of `[0,0,…` do not take gigabytes of memory.
const VALUES_MAX: usize = 8_000_000;
/// How many values aliases may copy. Real documents use aliases for a few settings of each machine; a "billion laughs" attack
/// copies billions.
const COPIED_MAX: usize = 1_000_000;
/// How many bytes of strings aliases may copy. The tree shares these strings, but documents that are generated from the tree do
/// not.
const COPIED_BYTES_MAX: usize = 32 << 20;
/// The maximum number of interned strings.
const INTERNED_MAX: usize = 4096;

/// Reads one source. `None` when it cannot be read at all; the reason is in the report.
pub fn parse_source(file: u16, bytes: &[u8], report: &mut Report) -> Option<Tree> {
    let text = &*decode_source(file, bytes, report)?;
    if size::has_more_values_than(text, VALUES_MAX) {
        let (span, path) = (Span { file, line: 1, column: 1 }, &Path::Root);
        let message = format!("contains more than {VALUES_MAX} values");
        report.add_error(Problem { code: code::TOO_MANY_VALUES, span, path, message, help: None });
        return None;
    }
    report.add_lookalikes(cause::list_typographic_characters(file, text));
    let mut options =
        granit_parser::options! { flow_nesting_limit: DEPTH_MAX, block_nesting_limit: DEPTH_MAX };
    options.set_emit_comments(false);
    let mut builder = Builder::new(report);
    for next in Parser::new_from_str_with_options(text, options) {
        let going_on = match next {
            Ok((event, at)) => builder.add_event(event, convert_marker(file, &at.start)),
            Err(error) => {
                let at = convert_marker(file, error.marker());
                let message = error.info();
                if let Some(cause) = cause::find_cause(text, at) {
                    return builder.refuse(code::SYNTAX, cause.span, cause.message, Some(cause.help));
                }
                return builder.refuse(
                    choose_error_code(&message),
                    at,
                    format!("cannot be read: {message}"),
                    None,
                );
            }
        };
        going_on?;
    }
    builder.root
}

fn choose_error_code(message: &str) -> &'static str {
    if message.contains("nesting") || message.contains("recursion") { code::TOO_DEEP } else { code::SYNTAX }
}

fn convert_marker(file: u16, at: &granit_parser::Marker) -> Span {
    let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    Span { file, line: number(at.line()), column: number(at.col() + 1) }
}

/// Decodes the bytes. Reports wrong encodings and NUL bytes, before the parser sees them.
fn decode_source<'b>(file: u16, bytes: &'b [u8], report: &mut Report) -> Option<Cow<'b, str>> {
    let mut refuse = |code, (line, column): (usize, usize), message, help: &str| {
        let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let span = Span { file, line: number(line), column: number(column) };
        report.add_error(Problem { code, span, path: &Path::Root, message, help: Some(help.to_owned()) });
        None
    };
    if bytes.len() > SOURCE_MAX {
        let message = format!("is {} MiB; the limit is {} MiB", bytes.len() >> 20, SOURCE_MAX >> 20);
        return refuse(
            code::TOO_LARGE,
            (1, 1),
            message,
            "split the file into several files in one directory",
        );
    }
    let text = match text::decode(bytes) {
        Ok(text) => text,
        Err(error) if !bytes[..bytes.len().min(4096)].contains(&0) => {
            let message = format!("is not {}", error.encoding);
            return refuse(code::NOT_UTF8, (error.line, error.column), message, "save the file as UTF-8");
        }
        // Binary data, or UTF-16 without a byte-order mark: the NUL byte is reported below.
        Err(_) => String::from_utf8_lossy(bytes),
    };
    let Some(offset) = text.find('\0') else { return Some(text) };
    let before = &text[..offset];
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    let place = (before.matches('\n').count() + 1, before[line_start..].chars().count() + 1);
    refuse(
        code::NUL,
        place,
        "contains a NUL byte".to_owned(),
        "is this a YAML or JSON file? UTF-16 needs a byte-order mark",
    )
}

/// Shares frequent strings.
#[derive(Debug, Default)]
pub struct Interner {
    known: BTreeSet<Arc<str>>,
}

impl Interner {
    /// The string, shared with its earlier occurrences if it is short.
    pub fn intern(&mut self, text: &str) -> Arc<str> {
        if text.len() > 40 {
            return Arc::from(text);
        }
        if let Some(known) = self.known.get(text) {
            return Arc::clone(known);
        }
        let new: Arc<str> = Arc::from(text);
        if self.known.len() < INTERNED_MAX {
            self.known.insert(Arc::clone(&new));
        }
        new
    }
}

/// A collection that is not closed yet.
enum OpenCollection {
    List(Vec<Tree>),
    Map(Vec<Entry>, Option<(Arc<str>, Span)>),
}

struct Frame {
    open: OpenCollection,
    span: Span,
    anchor: usize,
    /// The number of values built before the collection was opened.
    before: usize,
}

struct Anchored {
    tree: Tree,
    size: usize,
    /// The total length of the tree's strings, in bytes.
    bytes: usize,
}

struct Builder<'r> {
    report: &'r mut Report,
    frames: Vec<Frame>,
    anchors: BTreeMap<usize, Anchored>,
    interner: Interner,
    root: Option<Tree>,
    documents: usize,
    values: usize,
    copied: usize,
    copied_bytes: usize,
}

impl<'r> Builder<'r> {
    fn new(report: &'r mut Report) -> Self {
        Self {
            report,
            frames: Vec::new(),
            anchors: BTreeMap::new(),
            interner: Interner::default(),
            root: None,
            documents: 0,
            values: 0,
            copied: 0,
            copied_bytes: 0,
        }
    }

    /// Handles an event; `None` stops reading this source.
    fn add_event(&mut self, event: Event<'_>, at: Span) -> Option<()> {
        match event {
            Event::DocumentStart(..) => {
                self.documents += 1;
                if self.documents == 1 {
                    return Some(());
                }
                let help = "keep one document per file; fragments go into the directory nix8s.d";
                self.refuse(
                    code::SEVERAL_DOCUMENTS,
                    at,
                    "a second document begins here".to_owned(),
                    Some(help.to_owned()),
                )
            }
            Event::Scalar(text, style, anchor, tag) => {
                self.add_scalar(&text, style, anchor, tag.as_deref(), at)
            }
            Event::Alias(anchor) => self.add_alias(anchor, at),
            Event::SequenceStart(_, anchor, tag) => {
                self.open_collection(OpenCollection::List(Vec::new()), anchor, tag, at)
            }
            Event::MappingStart(_, anchor, tag) => {
                self.open_collection(OpenCollection::Map(Vec::new(), None), anchor, tag, at)
            }
            Event::SequenceEnd | Event::MappingEnd => self.close_collection(),
            // The end of the stream or a document, and events that the options above disable.
            _ => Some(()),
        }
    }

    fn open_collection(
        &mut self,
        open: OpenCollection,
        anchor: usize,
        tag: Option<Cow<'_, Tag>>,
        at: Span,
    ) -> Option<()> {
        if let Some(tag) = tag.filter(|tag| !tag.is_yaml_core_schema()) {
            return self.refuse_unknown_tag(&tag, at);
        }
        if let Some(Frame { open: OpenCollection::Map(_, None), .. }) = self.frames.last() {
            return self.refuse_non_string_key(at);
        }
        if self.frames.len() >= DEPTH_MAX {
            return self.refuse(
                code::TOO_DEEP,
                at,
                format!("is nested deeper than {DEPTH_MAX} levels"),
                None,
            );
        }
        self.frames.push(Frame { open, span: at, anchor, before: self.values });
        Some(())
    }

    fn close_collection(&mut self) -> Option<()> {
        let Frame { open, span, anchor, before } =
            self.frames.pop().expect("the parser closes only what it opened");
        let value = match open {
            OpenCollection::List(items) => Value::List(items),
            OpenCollection::Map(entries, _) => Value::Map(self.remove_duplicate_keys(entries)),
        };
        let tree = Tree { value, span };
        if anchor != 0 {
            let size = self.values - before + 1;
            self.charge_alias_copy(size, 0, span)?;
            self.anchors
                .insert(anchor, Anchored { bytes: count_string_bytes(&tree), tree: tree.clone(), size });
        }
        self.push(tree)
    }

    fn add_scalar(
        &mut self,
        text: &str,
        style: ScalarStyle,
        anchor: usize,
        tag: Option<&Tag>,
        at: Span,
    ) -> Option<()> {
        if text.contains('\0') {
            let help = "remove the character: settings cannot contain NUL".to_owned();
            return self.refuse(code::NUL, at, "contains a NUL character".to_owned(), Some(help));
        }
        if style == ScalarStyle::Plain && tag.is_none() && kubernetes::is_read_differently(text) {
            self.report.ambiguous_scalars.insert(at, text.to_owned());
        }
        if let Some(Frame { open: OpenCollection::Map(_, pending @ None), .. }) = self.frames.last_mut() {
            *pending = Some((self.interner.intern(text), at));
            return Some(());
        }
        let value = match tag {
            None if style == ScalarStyle::Plain => scalar::parse_unquoted(text, &mut self.interner),
            None => Value::Text(self.interner.intern(text)),
            Some(tag) if tag.is_yaml_core_schema() && tag.suffix() == "str" => {
                Value::Text(self.interner.intern(text))
            }
            Some(tag) if tag.is_yaml_core_schema() => scalar::parse_unquoted(text, &mut self.interner),
            Some(tag) => return self.refuse_unknown_tag(tag, at),
        };
        let tree = Tree { value, span: at };
        if anchor != 0 {
            self.anchors
                .insert(anchor, Anchored { bytes: count_string_bytes(&tree), tree: tree.clone(), size: 1 });
        }
        self.push(tree)
    }

    fn add_alias(&mut self, anchor: usize, at: Span) -> Option<()> {
        if let Some(Frame { open: OpenCollection::Map(_, None), .. }) = self.frames.last() {
            return self.refuse_non_string_key(at);
        }
        let Some(Anchored { size, bytes, .. }) = self.anchors.get(&anchor) else {
            let message = "refers to a value that contains itself".to_owned();
            return self.refuse(code::SYNTAX, at, message, None);
        };
        let (size, bytes) = (*size, *bytes);
        self.charge_alias_copy(size, bytes, at)?;
        let mut tree = self.anchors[&anchor].tree.clone();
        if measure_depth(&tree) + self.frames.len() > DEPTH_MAX {
            return self.refuse(
                code::TOO_DEEP,
                at,
                format!("is nested deeper than {DEPTH_MAX} levels"),
                None,
            );
        }
        if !matches!(tree.value, Value::Map(_) | Value::List(_))
            && let Some(text) = self.report.ambiguous_scalars.get(&tree.span).cloned()
        {
            self.report.ambiguous_scalars.insert(at, text);
        }
        tree.span = at;
        self.values += size - 1;
        self.push(tree)
    }

    fn charge_alias_copy(&mut self, size: usize, bytes: usize, at: Span) -> Option<()> {
        self.copied += size;
        self.copied_bytes = self.copied_bytes.saturating_add(bytes);
        let message = if self.copied > COPIED_MAX {
            format!("aliases copy more than {COPIED_MAX} values")
        } else if self.copied_bytes > COPIED_BYTES_MAX {
            format!("aliases copy more than {} MiB of text", COPIED_BYTES_MAX >> 20)
        } else {
            return Some(());
        };
        self.refuse(
            code::TOO_MANY_VALUES,
            at,
            message,
            Some("use templates in nodes instead of aliases".to_owned()),
        )
    }

    fn push(&mut self, tree: Tree) -> Option<()> {
        self.values += 1;
        if self.values > VALUES_MAX {
            return self.refuse(
                code::TOO_MANY_VALUES,
                tree.span,
                format!("contains more than {VALUES_MAX} values"),
                None,
            );
        }
        match self.frames.last_mut() {
            None => self.root = Some(tree),
            Some(Frame { open: OpenCollection::List(items), .. }) => items.push(tree),
            Some(Frame { open: OpenCollection::Map(entries, pending), .. }) => {
                let (key, key_span) = pending.take().expect("a value follows its key");
                entries.push(Entry { key, key_span, tree });
            }
        }
        Some(())
    }

    /// Reports keys that are given twice in a map, and keeps the first of each.
    fn remove_duplicate_keys(&mut self, mut entries: Vec<Entry>) -> Vec<Entry> {
        let mut order: Vec<usize> = (0..entries.len()).collect();
        order.sort_by(|a, b| entries[*a].key.cmp(&entries[*b].key).then(a.cmp(b)));
        let mut twice = BTreeSet::new();
        for pair in order.windows(2) {
            let (first, second) = (&entries[pair[0]], &entries[pair[1]]);
            if first.key == second.key {
                twice.insert(pair[1]);
                let message = format!(
                    "{} is set twice, first on line {}",
                    quote_for_message(&second.key),
                    first.key_span.line
                );
                let (span, key) = (second.key_span, Arc::clone(&second.key));
                self.with_current_path(|report, path| {
                    let path = &path.key(&key);
                    report.add_error(Problem { code: code::DUPLICATE_KEY, span, path, message, help: None });
                });
            }
        }
        let mut index = 0;
        entries.retain(|_| {
            index += 1;
            !twice.contains(&(index - 1))
        });
        entries
    }

    fn refuse_non_string_key(&mut self, at: Span) -> Option<()> {
        self.refuse(
            code::ODD_KEY,
            at,
            "a key must be a string, not an alias, a list or a map".to_owned(),
            None,
        )
    }

    fn refuse_unknown_tag(&mut self, tag: &Tag, at: Span) -> Option<()> {
        let message = format!("the tag {} is not supported", quote_for_message(tag.suffix()));
        self.refuse(code::UNKNOWN_TAG, at, message, Some("quote the value if it begins with !".to_owned()))
    }

    fn refuse<T>(
        &mut self,
        code: &'static str,
        span: Span,
        message: String,
        help: Option<String>,
    ) -> Option<T> {
        self.with_current_path(|report, path| report.add_error(Problem { code, span, path, message, help }));
        None
    }

    /// Calls `tell` with the path of the value that is being read.
    fn with_current_path(&mut self, tell: impl FnOnce(&mut Report, &Path<'_>)) {
        fn descend(frames: &[Frame], path: &Path<'_>, tell: &mut dyn FnMut(&Path<'_>)) {
            match frames.split_first() {
                None => tell(path),
                Some((Frame { open: OpenCollection::List(items), .. }, rest)) => {
                    descend(rest, &path.item(items.len()), tell);
                }
                Some((Frame { open: OpenCollection::Map(_, Some((key, _))), .. }, rest)) => {
                    descend(rest, &path.key(key), tell);
                }
                Some((Frame { open: OpenCollection::Map(_, None), .. }, rest)) => descend(rest, path, tell),
            }
        }
        let (report, mut tell) = (&mut *self.report, Some(tell));
        descend(&self.frames, &Path::Root, &mut |path| {
            if let Some(tell) = tell.take() {
                tell(report, path);
            }
        });
    }
}

/// Bytes of all strings in a tree.
fn count_string_bytes(tree: &Tree) -> usize {
    match &tree.value {
        Value::Text(text) | Value::Float(_, text) => text.len(),
        Value::List(items) => items.iter().map(count_string_bytes).sum(),
        Value::Map(entries) => {
            entries.iter().map(|entry| entry.key.len() + count_string_bytes(&entry.tree)).sum()
        }
        Value::Null | Value::Bool(_) | Value::Integer(_) => 0,
    }
}

fn measure_depth(tree: &Tree) -> usize {
    match &tree.value {
        Value::List(items) => 1 + items.iter().map(measure_depth).max().unwrap_or(0),
        Value::Map(entries) => 1 + entries.iter().map(|entry| measure_depth(&entry.tree)).max().unwrap_or(0),
        Value::Null | Value::Bool(_) | Value::Integer(_) | Value::Float(..) | Value::Text(_) => 0,
    }
}
