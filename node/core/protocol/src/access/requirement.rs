//! What a route or frame requires of its caller, regardless of the object that it acts on.

use std::fmt;
use std::str::FromStr;

use super::permission::{Permission, Permissions, UnknownPermission};

/// What a caller needs in order to use a route or send a frame. Its text form is the value of `x-permission` in the API
/// description.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement {
    /// No credential, or one that the handler verifies itself.
    Public,
    /// Any valid credential.
    Authenticated,
    /// Any signed-in member of the workspace.
    Staff,
    /// The operator's admin key.
    Operator,
    /// At least one of several permissions.
    AnyOf {
        /// The permissions, each of which is sufficient.
        permissions: Permissions,
        /// Whether customers, who have no permissions, are also allowed.
        customer: bool,
    },
}

impl Requirement {
    /// Returns the requirement to have one of `permissions`.
    pub const fn any_of(permissions: &[Permission]) -> Self {
        Self::AnyOf {
            permissions: Permissions::of(permissions),
            customer: false,
        }
    }

    /// Returns the requirement to be a customer or to have one of `permissions`.
    pub const fn customer_or(permissions: &[Permission]) -> Self {
        Self::AnyOf {
            permissions: Permissions::of(permissions),
            customer: true,
        }
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Public => f.write_str("public"),
            Self::Authenticated => f.write_str("authenticated"),
            Self::Staff => f.write_str("staff"),
            Self::Operator => f.write_str("operator"),
            Self::AnyOf { permissions, customer } => {
                let customer = customer.then_some("customer").into_iter();
                let names: Vec<_> = customer.chain(permissions.iter().map(Permission::as_str)).collect();
                f.write_str(&names.join(" | "))
            }
        }
    }
}

impl FromStr for Requirement {
    type Err = UnknownPermission;

    fn from_str(text: &str) -> Result<Self, UnknownPermission> {
        Ok(match text {
            "public" => Self::Public,
            "authenticated" => Self::Authenticated,
            "staff" => Self::Staff,
            "operator" => Self::Operator,
            _ => {
                let names = text.split('|').map(str::trim);
                let permissions = names.clone().filter(|name| *name != "customer");
                Self::AnyOf {
                    permissions: permissions.map(Permission::from_str).collect::<Result<_, _>>()?,
                    customer: names.clone().any(|name| name == "customer"),
                }
            }
        })
    }
}
