//! The only way to evaluate a CEL expression, with limits in steps and bytes.
//!
//! The interpreter has no budget of its own, so calls of two identity functions are added to the syntax tree:
//!
//! - `@read(value, copies)` surrounds each variable, path and text literal. It charges the size of the value once, and
//!   again for each `+` around it. No permitted function returns much more than its arguments, so this pays for every
//!   intermediate value before it is built.
//! - `@loop(range, nodes)` surrounds the range of a loop. It charges a step per item and syntax node of the loop, before
//!   the loop starts. Outside loops, the size limit of an expression bounds the steps.
//!
//! Operators stay as they are, which keeps the depth of the interpreter's recursion and its in-place appends in `map`.
//!
//! Evaluations whose number depends on untrusted input also share the budget of [`as_batch`].

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, LazyLock};

use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr, LiteralValue, operators};
use cel::common::types::{CelBytes, CelInt, CelList, CelMap, CelOptional, CelString, DYN_TYPE};
use cel::common::value::{CowVal, Val};
use cel::{Context, Env, ExecutionError};

/// The steps that the loops of one evaluation may take.
const STEPS_MAX: usize = 100_000;
/// The bytes that one evaluation may read and build.
const BYTES_MAX: usize = 16 << 20;
/// The bytes that the evaluations of one batch may copy, read and build. A step counts as a value.
const BATCH_BYTES_MAX: usize = 128 << 20;
/// The number of values that a batch is charged for starting an evaluation.
const EVALUATION_VALUES: usize = 16;
/// The size of a value apart from its content, in bytes.
const VALUE_BYTES: usize = 32;

// CEL source cannot spell these names.
const READ: &str = "@read";
const LOOP: &str = "@loop";

static ENV: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut env = Env::stdlib();
    env.add_overload(READ, READ, vec![DYN_TYPE, DYN_TYPE], charge_read)
        .expect("the name is free");
    env.add_overload(LOOP, LOOP, vec![DYN_TYPE, DYN_TYPE], charge_loop)
        .expect("the name is free");
    Arc::new(env)
});

thread_local! {
    /// The steps and bytes that the running evaluation has left, or `None` once it has exceeded either. The interpreter
    /// takes plain function pointers, which cannot carry state.
    static LEFT: Cell<Option<(usize, usize)>> = const { Cell::new(None) };
    /// The bytes that the running batch has left. Outside a batch, they never run out.
    static BATCH_LEFT: Cell<usize> = const { Cell::new(usize::MAX) };
}

/// Runs `work`, whose evaluations share one budget besides their own. Returns `None` if they exceed it.
pub fn as_batch<T>(work: impl FnOnce() -> T) -> Option<T> {
    struct Restore(usize);
    impl Drop for Restore {
        fn drop(&mut self) {
            BATCH_LEFT.set(self.0);
        }
    }
    let _outer = Restore(BATCH_LEFT.replace(BATCH_BYTES_MAX));
    let result = work();
    (BATCH_LEFT.get() > 0).then_some(result)
}

/// Charges the running batch for `values` values and `bytes` of content. Returns `false` if its budget is exhausted.
pub(crate) fn charge_batch(values: usize, bytes: usize) -> bool {
    let left = BATCH_LEFT.get().saturating_sub(values * VALUE_BYTES + bytes);
    BATCH_LEFT.set(left);
    left > 0
}

/// The reason that an evaluation has no result. Its text omits the values, which may be customer data.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EvaluationError {
    #[error("{}", without_values(.0))]
    Failed(Box<ExecutionError>),
    #[error("the expression exceeded its limit of {STEPS_MAX} steps or {BYTES_MAX} bytes")]
    OverBudget,
    #[error("the CEL interpreter panicked")]
    Panicked,
}

impl EvaluationError {
    pub(crate) fn is_missing_key(&self) -> bool {
        matches!(self, Self::Failed(error) if matches!(**error, ExecutionError::NoSuchKey(_)))
    }
}

/// A compiled expression that charges for its own evaluation.
#[derive(Debug)]
pub(crate) struct MeteredExpression {
    tree: IdedExpr,
    /// See [`Self::paths`].
    paths: Vec<Vec<String>>,
}

impl MeteredExpression {
    /// Adds the charges to a syntax tree whose size and functions have been checked.
    pub(super) fn new(mut tree: IdedExpr) -> Self {
        let mut paths = Vec::new();
        instrument(&mut tree, 1, false, &mut paths);
        Self { tree, paths }
    }

    /// Returns the parts of variables that the expression can read. Each is a variable's name, followed by keys and indexes.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &[String]> {
        self.paths.iter().map(Vec::as_slice)
    }

    /// Returns whether the expression refers to the variable `name`.
    pub(crate) fn uses(&self, name: &str) -> bool {
        self.tree.references().has_variable(name)
    }

    /// Evaluates the expression with the variables of a context from [`empty_context`].
    pub(crate) fn evaluate(&self, context: &Context<'_, '_>) -> Result<cel::Value, EvaluationError> {
        if !charge_batch(EVALUATION_VALUES, 0) {
            return Err(EvaluationError::OverBudget);
        }
        LEFT.set(Some((STEPS_MAX, BYTES_MAX)));
        // A panic in the third-party interpreter must fail only this expression.
        let result = catch_unwind(AssertUnwindSafe(|| context.resolve(&self.tree).map_err(Box::new)));
        // `||`, `&&`, `all` and `exists` can absorb the error of a charge.
        if LEFT.take().is_none() {
            return Err(EvaluationError::OverBudget);
        }
        result
            .map_err(|_| EvaluationError::Panicked)?
            .map_err(EvaluationError::Failed)
    }
}

/// Returns a context without variables, in which a [`MeteredExpression`] can be evaluated.
pub(crate) fn empty_context<'v>() -> Context<'static, 'v> {
    Context::with_env(Arc::clone(&ENV))
}

/// Returns whether `node` only looks up a part of a variable, as `body.entry[0]` does, which copies nothing.
fn is_path(node: &IdedExpr) -> bool {
    match &node.expr {
        // A loop's accumulator starts with `@`. Its items were charged when they were built.
        Expr::Ident(name) => !name.starts_with('@'),
        Expr::Select(select) => is_path(&select.operand),
        Expr::Call(call) if call.func_name == operators::INDEX => match call.args.as_slice() {
            [operand, key] => is_path(operand) && matches!(key.expr, Expr::Literal(_) | Expr::Ident(_)),
            _ => false,
        },
        _ => false,
    }
}

/// Appends the steps of a node for which [`is_path`] holds. Stops at a key that is computed, and then returns `false`.
fn append_steps(node: &IdedExpr, steps: &mut Vec<String>) -> bool {
    let step = match &node.expr {
        Expr::Ident(name) => name.clone(),
        Expr::Select(select) if append_steps(&select.operand, steps) => select.field.clone(),
        Expr::Call(call) if append_steps(&call.args[0], steps) => match &call.args[1].expr {
            Expr::Literal(LiteralValue::String(key)) => key.inner().to_owned(),
            Expr::Literal(LiteralValue::Int(index)) => index.inner().to_string(),
            _ => return false,
        },
        _ => return false,
    };
    steps.push(step);
    true
}

/// Adds the charges to `node` and its lookups to `paths`, and returns its original number of nodes. Its value is held or copied `copies` times.
/// `is_prefix` means that it is the start of a longer path, which is charged instead.
fn instrument(node: &mut IdedExpr, copies: usize, is_prefix: bool, paths: &mut Vec<Vec<String>>) -> usize {
    let is_lookup = is_path(node);
    if is_lookup && !is_prefix {
        let mut steps = Vec::new();
        append_steps(node, &mut steps);
        paths.push(steps);
    }
    let mut nodes = 1;
    match &mut node.expr {
        Expr::Select(select) => nodes += instrument(&mut select.operand, copies, is_lookup, paths),
        Expr::Call(call) => {
            let copies = copies + usize::from(call.func_name == operators::ADD);
            if let Some(target) = &mut call.target {
                nodes += instrument(target, copies, false, paths);
            }
            for (at, argument) in call.args.iter_mut().enumerate() {
                nodes += instrument(argument, copies, is_lookup && at == 0, paths);
            }
        }
        Expr::List(list) => {
            for element in &mut list.elements {
                nodes += instrument(element, copies, false, paths);
            }
        }
        Expr::Map(map) => {
            for entry in &mut map.entries {
                if let EntryExpr::MapEntry(entry) = &mut entry.expr {
                    nodes += instrument(&mut entry.key, copies, false, paths);
                    nodes += instrument(&mut entry.value, copies, false, paths);
                }
            }
        }
        Expr::Comprehension(looped) => {
            let per_item = instrument(&mut looped.loop_cond, copies, false, paths)
                + instrument(&mut looped.loop_step, copies, false, paths);
            nodes += per_item + instrument(&mut looped.iter_range, 1, false, paths);
            surround(&mut looped.iter_range, LOOP, per_item);
        }
        // The check refuses struct literals.
        Expr::Ident(_) | Expr::Literal(_) | Expr::Struct(_) | Expr::Unspecified => {}
    }
    let is_text = matches!(
        node.expr,
        Expr::Literal(LiteralValue::String(_) | LiteralValue::Bytes(_))
    );
    if is_text || (is_lookup && !is_prefix) {
        surround(node, READ, copies);
    }
    nodes
}

/// Replaces `node` with `function(node, factor)`.
fn surround(node: &mut IdedExpr, function: &str, factor: usize) {
    let factor = IdedExpr {
        id: node.id,
        expr: Expr::Literal(LiteralValue::Int(CelInt::from(factor as i64))),
    };
    let inner = std::mem::take(node);
    node.expr = Expr::Call(CallExpr {
        func_name: function.to_owned(),
        target: None,
        args: vec![inner, factor],
    });
}

fn charge_read<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    // Measuring is work too, so it stops with the budget.
    let bytes = LEFT.get().map_or(0, |_| size(args[0].as_ref()));
    match try_spend(0, bytes.saturating_mul(factor(args[1].as_ref()))) {
        true => Ok(args.swap_remove(0)),
        false => Err(ExecutionError::function_error(READ, "over budget")),
    }
}

fn charge_loop<'b, 'v>(mut args: Vec<CowVal<'b, 'v>>) -> Result<CowVal<'b, 'v>, ExecutionError> {
    let items = args[0].as_sizer().map_or(0, |range| *range.size().inner() as usize);
    match try_spend(items.saturating_mul(factor(args[1].as_ref())), 0) {
        true => Ok(args.swap_remove(0)),
        false => Err(ExecutionError::function_error(LOOP, "over budget")),
    }
}

fn factor(literal: &dyn Val) -> usize {
    let number = literal.downcast_ref::<CelInt>();
    number.map_or(usize::MAX, |number| *number.inner() as usize)
}

fn try_spend(steps: usize, bytes: usize) -> bool {
    let left = LEFT.get();
    let left = left.and_then(|left| left.0.checked_sub(steps).zip(left.1.checked_sub(bytes)));
    let left = left.filter(|_| charge_batch(steps, bytes));
    LEFT.set(left);
    left.is_some()
}

/// Returns the approximate memory of a copy of `value`, in bytes.
fn size(value: &dyn Val) -> usize {
    let content: usize = if let Some(text) = value.downcast_ref::<CelString>() {
        text.inner().len()
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        bytes.inner().len()
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        list.inner().iter().map(|item| size(&**item)).sum()
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        let entries = map.inner().iter();
        entries.map(|(key, item)| size(key.inner()) + size(&**item)).sum()
    } else if let Some(inner) = value.downcast_ref::<CelOptional>().and_then(|it| it.inner()) {
        size(inner)
    } else {
        0
    };
    VALUE_BYTES + content
}

/// Describes an evaluation error without the values involved, which may be customer data.
fn without_values(error: &ExecutionError) -> String {
    match error {
        ExecutionError::NoSuchOverload(overload) => overload.to_string(),
        ExecutionError::UndeclaredReference(name) => format!("undefined reference `{name}`"),
        ExecutionError::InvalidArgumentCount { expected, actual } => {
            format!("expected {expected} arguments, got {actual}")
        }
        ExecutionError::UnexpectedType { got, want } => format!("got {got}, expected {want}"),
        ExecutionError::NotSupportedAsMethod { method, .. } => format!("`{method}` cannot be called on this type"),
        ExecutionError::FunctionError { function, .. } => format!("`{function}` failed"),
        ExecutionError::ValuesNotComparable(..) => "cannot compare values of different types".to_owned(),
        ExecutionError::DivisionByZero(_) | ExecutionError::RemainderByZero(_) => "division by zero".to_owned(),
        ExecutionError::Overflow(operator, ..) => format!("overflow in `{operator}`"),
        ExecutionError::IndexOutOfBounds(_) => "index out of bounds".to_owned(),
        _ => "type mismatch".to_owned(),
    }
}
