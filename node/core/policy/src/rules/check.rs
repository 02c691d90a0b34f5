//! Validates routing rules before they are saved, and bounds the cost of evaluating them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use cel::Program;
use cel::common::ast::{ComprehensionExpr, EntryExpr, Expr, IdedExpr};
use parking_lot::{Condvar, Mutex};
use routing::conditions::{ConditionError, Usage};
use routing::ids::{Channel, CustomerId};
use routing::limits::{RULE_MAX_BYTES, RULES_MAX};
use routing::settings::{Classification, Rule};

use super::metered::{MeteredExpression, empty_context};
use super::{RuleContext, rule_context};
use crate::toml_input::{nearest, suggestion};

/// The variables that a rule may use.
const VARIABLES: [&str; 4] = ["attributes", "channel", "customer", "trusted"];
/// The functions that a rule may call, in addition to operators and the macros `has`, `all`, `exists`, `exists_one`,
/// `map` and `filter`. The budget of an evaluation assumes that each needs time and memory in proportion to its arguments.
const FUNCTIONS: [&str; 10] = [
    "size",
    "contains",
    "startsWith",
    "endsWith",
    "int",
    "uint",
    "double",
    "string",
    "type",
    "dyn",
];
/// The maximum number of nodes in an expression's syntax tree.
const NODES_MAX: usize = 1_000;
/// The maximum depth of the syntax tree, which bounds the interpreter's recursion.
const DEPTH_MAX: usize = 100;
const PARSER_STACK_BYTES: usize = 64 << 20;
/// The number of parsers that run at once for each priority, each on its own stack.
const PARSERS_MAX: usize = 4;

/// The number of running parsers, and the signal that one has ended: for normal threads, and for background threads.
static PARSERS: [(Mutex<usize>, Condvar); 2] = [(Mutex::new(0), Condvar::new()), (Mutex::new(0), Condvar::new())];

thread_local! {
    static PARSER_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static IS_BACKGROUND: Cell<bool> = const { Cell::new(false) };
}

/// Counts the calling thread's parsers apart from now on. A low-priority thread needs this, because its parsers inherit its
/// priority, and other threads must not wait for them.
pub fn use_background_parsers() {
    IS_BACKGROUND.set(true);
}

/// Returns how long parsers have worked for the calling thread. They run on other threads, so its CPU time omits them.
pub fn parser_time() -> Duration {
    PARSER_TIME.get()
}

/// A position in the source of a CEL expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Position {
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// An error in a routing rule or CEL expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// One of the rule's conditions is invalid.
    #[error("{}", .0.message)]
    Condition(ConditionError),
    /// The expression exceeds the size limit. Holds its length in bytes.
    #[error("the expression is {0} bytes long; at most {RULE_MAX_BYTES} are allowed")]
    TooLong(usize),
    /// The expression is not valid CEL.
    #[error("{position}: {message}")]
    Syntax {
        /// The position of the syntax error in the expression.
        position: Position,
        /// The parser's error message.
        message: String,
    },
    /// The expression refers to an undefined variable.
    #[error("{position}: unknown variable `{name}`; {right}")]
    UnknownVariable {
        /// The position of the variable in the expression.
        position: Position,
        /// The name of the undefined variable.
        name: String,
        /// A hint that suggests a similar name or lists the available variables.
        right: String,
    },
    /// The expression calls an unsupported function or constructs a struct.
    #[error("{position}: unknown function `{name}`; {right}")]
    UnknownFunction {
        /// The position of the call in the expression.
        position: Position,
        /// The name of the unsupported function or struct.
        name: String,
        /// A hint, such as a similar name or the list of available functions.
        right: String,
    },
    /// The expression nests one loop macro in another, which would multiply its cost.
    #[error("{0}: `all`, `exists`, `map` and `filter` cannot be nested")]
    NestedLoops(Position),
    /// The expression's syntax tree is too large or too deep.
    #[error(
        "the expression has more than {NODES_MAX} syntax nodes or {DEPTH_MAX} levels of nesting; split it into several rules"
    )]
    TooComplex,
    /// The rule's condition does not return a boolean. Holds the name of the actual type.
    #[error("the expression returns {0}; a rule's condition must return a boolean")]
    NotBoolean(String),
    /// The expression failed when it was evaluated with sample input during validation. Holds the reason.
    #[error("the expression cannot be evaluated: {0}")]
    Failing(String),
    /// The rule cannot route anything, because none of its weighted outcomes (`parts`) has a weight above zero.
    #[error("a rule needs at least one part with a weight above zero")]
    NoParts,
    /// A routing outcome names no queue. Holds the outcome's zero-based index in the rule's `parts`, or 0 for the
    /// fallback.
    #[error("part {0} of the routing rule must specify at least one queue")]
    NoQueue(usize),
    /// An earlier rule has the same name.
    #[error("duplicate rule name `{0}`; rule names must be unique")]
    DuplicateName(String),
    /// The policy has too many rules. Holds the count.
    #[error("the policy has {0} rules; at most {RULES_MAX} are allowed")]
    TooMany(usize),
}

/// Validates a list of rules and the fallback. Returns each error with the index of its rule, or with `None` if it
/// concerns the whole list or the fallback.
pub fn check_all(rules: &[Rule], fallback: Option<&Classification>) -> Vec<(Option<usize>, RuleError)> {
    let mut found = Vec::new();
    if rules.len() > RULES_MAX {
        found.push((None, RuleError::TooMany(rules.len())));
    }
    if fallback.is_some_and(|fallback| fallback.queues.is_empty()) {
        found.push((None, RuleError::NoQueue(0)));
    }
    for (at, rule) in rules.iter().enumerate().take(RULES_MAX) {
        if rules[..at].iter().any(|other| other.name == rule.name) {
            found.push((Some(at), RuleError::DuplicateName(rule.name.clone())));
        }
        if let Err(error) = check(rule) {
            found.push((Some(at), error));
        }
    }
    found
}

/// Validates a routing rule's condition and its weighted outcomes (`parts`).
///
/// # Errors
/// Returns an error if the condition is not a valid boolean expression within the complexity limits. Also fails if an
/// outcome has no queue, or if all weights are zero.
pub fn check(rule: &Rule) -> Result<(), RuleError> {
    rule.conditions
        .validate(Usage::RoutingRule)
        .map_err(RuleError::Condition)?;
    if !rule.when.is_empty() {
        check_expression(&rule.when)?;
    }
    if rule.parts.iter().all(|(weight, _)| *weight == 0) {
        return Err(RuleError::NoParts);
    }
    match rule
        .parts
        .iter()
        .position(|(_, classification)| classification.queues.is_empty())
    {
        Some(at) => Err(RuleError::NoQueue(at)),
        None => Ok(()),
    }
}

/// Validates a rule's condition by compiling it and evaluating it for a conversation without attributes.
pub(crate) fn check_expression(when: &str) -> Result<(), RuleError> {
    let program = compile(when)?;
    let (attributes, channel, customer) = (
        BTreeMap::new(),
        Channel("web_chat".to_owned()),
        CustomerId("customer".to_owned()),
    );
    let situation = RuleContext {
        message: None,
        attributes: &attributes,
        trust: &Default::default(),
        tags: &Default::default(),
        channel: &channel,
        customer: &customer,
    };
    match program.evaluate(&rule_context(situation, |_| true)) {
        Ok(cel::Value::Bool(_)) => Ok(()),
        // Most rules hit a missing key here, because the trial conversation has no attributes.
        Err(error) if error.is_missing_key() => Ok(()),
        Ok(other) => Err(RuleError::NotBoolean(other.type_of().to_string())),
        Err(error) => Err(RuleError::Failing(error.to_string())),
    }
}

/// Returns whether a rule matches, if that does not depend on the conversation. Returns `None` for an invalid rule.
pub fn constant(rule: &Rule) -> Option<bool> {
    let holds = rule.when.is_empty() || constant_expression(&rule.when)?;
    (!holds || rule.conditions.is_empty()).then_some(holds)
}

fn constant_expression(when: &str) -> Option<bool> {
    let program = compile(when).ok()?;
    if VARIABLES.iter().any(|name| program.uses(name)) {
        return None;
    }
    match program.evaluate(&empty_context()) {
        Ok(cel::Value::Bool(value)) => Some(value),
        _ => None,
    }
}

/// Compiles a rule's condition and validates its syntax tree.
pub(super) fn compile(when: &str) -> Result<MeteredExpression, RuleError> {
    compile_over(when, &VARIABLES)
}

/// Compiles an expression that may use `variables`, and validates its syntax tree.
pub(crate) fn compile_over(when: &str, variables: &[&str]) -> Result<MeteredExpression, RuleError> {
    if when.len() > RULE_MAX_BYTES {
        return Err(RuleError::TooLong(when.len()));
    }
    let (parsers, parser_ended) = &PARSERS[usize::from(IS_BACKGROUND.get())];
    let mut running = parsers.lock();
    parser_ended.wait_while(&mut running, |running| *running >= PARSERS_MAX);
    *running += 1;
    drop(running);
    let started = Instant::now();
    // The parser recurses for each bracket. Use a large stack so that no input within the size limit can overflow it.
    let result = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(PARSER_STACK_BYTES);
        let parsed = thread.spawn_scoped(scope, || parse(when, variables));
        let parsed = parsed.ok().and_then(|thread| thread.join().ok());
        parsed.unwrap_or(Err(RuleError::TooComplex))
    });
    PARSER_TIME.set(PARSER_TIME.get() + started.elapsed());
    *parsers.lock() -= 1;
    parser_ended.notify_one();
    result
}

fn parse(when: &str, variables: &[&str]) -> Result<MeteredExpression, RuleError> {
    let parsed = catch_unwind(AssertUnwindSafe(|| Program::compile(when)));
    let start = Position { line: 1, column: 1 };
    let program = match parsed {
        Ok(Ok(program)) => program,
        Ok(Err(errors)) => {
            let place = |at: (isize, isize)| Position {
                line: at.0.max(1) as usize,
                column: at.1.max(1) as usize,
            };
            let first = errors.errors.first();
            let position = first.map_or(start, |error| place(error.pos));
            let message = match when.starts_with("http") {
                true => format!("a literal URL must be quoted as a CEL string: \"'{when}'\""),
                false => first.map_or_else(
                    || "invalid expression".to_owned(),
                    |error| super::syntax::explain(&error.msg),
                ),
            };
            return Err(RuleError::Syntax { position, message });
        }
        Err(_) => {
            return Err(RuleError::Syntax {
                position: start,
                message: "the CEL parser panicked".to_owned(),
            });
        }
    };
    ExpressionChecker {
        program: &program,
        when,
        variables,
        nodes: 0,
        depth: 0,
        bound: Vec::new(),
        loops: 0,
    }
    .expr(program.expression())?;
    Ok(MeteredExpression::new(program.expression().clone()))
}

struct ExpressionChecker<'a> {
    program: &'a Program,
    when: &'a str,
    variables: &'a [&'a str],
    nodes: usize,
    depth: usize,
    bound: Vec<&'a str>,
    loops: usize,
}

impl<'a> ExpressionChecker<'a> {
    fn position(&self, id: u64) -> Position {
        let offset = self
            .program
            .source_info()
            .offset_for(id)
            .map_or(0, |(start, _)| start as usize);
        let before: String = self.when.chars().take(offset).collect();
        let line_start = before.rfind('\n').map_or(0, |at| at + 1);
        Position {
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
        }
    }

    fn expr(&mut self, node: &'a IdedExpr) -> Result<(), RuleError> {
        self.nodes += 1;
        self.depth += 1;
        if self.nodes > NODES_MAX || self.depth > DEPTH_MAX {
            return Err(RuleError::TooComplex);
        }
        self.parts(node)?;
        self.depth -= 1;
        Ok(())
    }

    fn parts(&mut self, node: &'a IdedExpr) -> Result<(), RuleError> {
        match &node.expr {
            Expr::Ident(name) => self.ident(node.id, name),
            Expr::Call(call) => {
                self.function(node.id, &call.func_name)?;
                call.target
                    .iter()
                    .map(AsRef::as_ref)
                    .chain(&call.args)
                    .try_for_each(|part| self.expr(part))
            }
            Expr::Select(select) => self.expr(&select.operand),
            Expr::List(list) => list.elements.iter().try_for_each(|element| self.expr(element)),
            Expr::Map(map) => map.entries.iter().try_for_each(|entry| self.entry(&entry.expr)),
            Expr::Struct(made) => {
                let (position, name) = (self.position(node.id), made.type_name.clone());
                let right = "struct literals are not supported".to_owned();
                Err(RuleError::UnknownFunction { position, name, right })
            }
            Expr::Comprehension(looped) => self.comprehension(node.id, looped),
            Expr::Literal(_) | Expr::Unspecified => Ok(()),
        }
    }

    fn entry(&mut self, entry: &'a EntryExpr) -> Result<(), RuleError> {
        match entry {
            EntryExpr::StructField(field) => self.expr(&field.value),
            EntryExpr::MapEntry(entry) => {
                self.expr(&entry.key)?;
                self.expr(&entry.value)
            }
        }
    }

    fn comprehension(&mut self, id: u64, looped: &'a ComprehensionExpr) -> Result<(), RuleError> {
        if self.loops > 0 {
            return Err(RuleError::NestedLoops(self.position(id)));
        }
        self.loops += 1;
        self.expr(&looped.iter_range)?;
        self.expr(&looped.accu_init)?;
        let before = self.bound.len();
        self.bound.extend([looped.iter_var.as_str(), looped.accu_var.as_str()]);
        self.bound.extend(looped.iter_var2.as_deref());
        for part in [&looped.loop_cond, &looped.loop_step, &looped.result] {
            self.expr(part)?;
        }
        self.bound.truncate(before);
        self.loops -= 1;
        Ok(())
    }

    fn ident(&self, id: u64, name: &str) -> Result<(), RuleError> {
        const TYPES: [&str; 8] = ["bool", "bytes", "double", "int", "list", "map", "string", "uint"];
        if self.bound.contains(&name) || self.variables.contains(&name) || TYPES.contains(&name) || name == "null_type"
        {
            return Ok(());
        }
        let known = self.variables.join(", ");
        let right = match nearest(name, self.variables.iter().copied()) {
            Some(known) => format!("did you mean `{known}`?"),
            None if self.variables.contains(&"attributes") => {
                format!("use `attributes.{name}` for an attribute, or one of: {known}")
            }
            None => format!("expected one of: {known}"),
        };
        Err(RuleError::UnknownVariable {
            position: self.position(id),
            name: name.to_owned(),
            right,
        })
    }

    fn function(&self, id: u64, name: &str) -> Result<(), RuleError> {
        let operator = !name.chars().all(|c| c.is_ascii_alphanumeric());
        if operator || FUNCTIONS.contains(&name) {
            return Ok(());
        }
        let right = suggestion(name, FUNCTIONS);
        Err(RuleError::UnknownFunction {
            position: self.position(id),
            name: name.to_owned(),
            right,
        })
    }
}
