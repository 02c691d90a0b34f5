//! Parses HTML within limits. The standard parsing algorithm has none, and its cost can grow faster than its input.

use std::cell::Cell;
use std::time::{Duration, Instant};

use dom_query::{Document, NodeId, NodeRef};
use html5ever::TokenizerResult;
use html5ever::tokenizer::{BufferQueue, Token, TokenSink, TokenSinkResult, Tokenizer, TokenizerOpts};
use html5ever::tree_builder::{Tracer, TreeBuilder, TreeBuilderOpts};

/// The maximum number of open elements. Chromium nests no deeper either.
const DEPTH_MAX: usize = 512;
/// The number of attributes that are kept on one element.
const ATTRIBUTES_MAX: usize = 32;
/// How much input is parsed between two looks at the clock.
const CHUNK_BYTES: usize = 4096;

/// What the HTML parts of one email may still use.
pub(crate) struct Budget {
    nodes: usize,
    attribute_bytes: usize,
    /// The last resort for work that the other limits cannot see. Real email needs milliseconds.
    time: Duration,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            nodes: 200_000,
            attribute_bytes: 32 << 20,
            time: Duration::from_secs(10),
        }
    }
}

/// Parses a document, or returns `None` if it exceeds a limit.
pub(super) fn parse(mut html: &str, budget: &mut Budget) -> Option<Document> {
    let options = TreeBuilderOpts {
        scripting_enabled: false,
        ..TreeBuilderOpts::default()
    };
    let builder = LimitedBuilder {
        inner: TreeBuilder::new(Document::default(), options),
        nodes_max: budget.nodes,
        is_exceeded: Cell::new(false),
    };
    let (tokenizer, input) = (
        Tokenizer::new(builder, TokenizerOpts::default()),
        BufferQueue::default(),
    );
    while !html.is_empty() {
        let started = Instant::now();
        let (chunk, rest) = html.split_at(html.floor_char_boundary(CHUNK_BYTES));
        input.push_back(chunk.into());
        while !matches!(tokenizer.feed(&input), TokenizerResult::Done) {}
        budget.time = budget.time.saturating_sub(started.elapsed());
        if tokenizer.sink.is_exceeded.get() || budget.time.is_zero() {
            return None;
        }
        html = rest;
    }
    tokenizer.end();
    let document = tokenizer.sink.inner.sink;
    budget.nodes = budget.nodes.checked_sub(document.tree.len())?;
    // The parser copies unclosed formatting elements, with their attributes, into each following block.
    for attribute in document.root().descendants_it().flat_map(|node| node.attrs()) {
        budget.attribute_bytes = budget
            .attribute_bytes
            .checked_sub(attribute.name.local.len() + attribute.value.len())?;
    }
    Some(document)
}

struct LimitedBuilder {
    inner: TreeBuilder<NodeId, Document>,
    nodes_max: usize,
    is_exceeded: Cell<bool>,
}

impl TokenSink for LimitedBuilder {
    type Handle = NodeId;

    fn process_token(&self, mut token: Token, line: u64) -> TokenSinkResult<NodeId> {
        let open = Counter::default();
        if let Token::TagToken(tag) = &mut token {
            tag.attrs.truncate(ATTRIBUTES_MAX);
            // Mail templates write `<title/>`, which would swallow the rest of the document.
            if tag.self_closing && ["title", "style", "script", "iframe", "textarea"].contains(&&*tag.name) {
                return TokenSinkResult::Continue;
            }
            self.inner.trace_handles(&open);
        }
        if open.0.get() > DEPTH_MAX || self.inner.sink.tree.len() > self.nodes_max {
            self.is_exceeded.set(true);
        }
        if self.is_exceeded.get() {
            return TokenSinkResult::Continue;
        }
        self.inner.sink.errors.borrow_mut().clear();
        self.inner.process_token(token, line)
    }

    fn end(&self) {
        self.inner.end();
    }

    fn adjusted_current_node_present_but_not_in_html_namespace(&self) -> bool {
        self.inner.adjusted_current_node_present_but_not_in_html_namespace()
    }
}

#[derive(Default)]
struct Counter(Cell<usize>);

impl Tracer for Counter {
    type Handle = NodeId;

    fn trace_handle(&self, _: &NodeId) {
        self.0.set(self.0.get() + 1);
    }
}

/// A step of a depth-first traversal.
#[derive(Clone, Copy)]
pub(super) enum Event<'a> {
    Enter(NodeRef<'a>),
    Leave(NodeRef<'a>),
}

/// Traverses `root` and its descendants in document order, without recursion.
pub(super) fn events(root: NodeRef<'_>) -> Vec<Event<'_>> {
    let (mut events, mut stack) = (Vec::new(), vec![Event::Enter(root)]);
    while let Some(event) = stack.pop() {
        if let Event::Enter(node) = event {
            stack.push(Event::Leave(node));
            stack.extend(node.children_it(true).map(Event::Enter));
        }
        events.push(event);
    }
    events
}
