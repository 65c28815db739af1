//! The format in which the wording of plans is defined: one row for each sentence, with its name, its values
//! and its text.

/// Defines an enum from rows such as `[Cause] Name { value: Type } "text with {value}";`. Tests compare the variants, programs
/// read them as JSON, and `Display` prints the text. A row may end with `=> Retry { machine: value }`: each such remedy takes the
/// place of a `{}` in the text.
macro_rules! sentences {
    (
        $(#[$meta:meta])* $enum:ident
        $($([$cause:ident])? $name:ident $({ $($field:ident: $type:ty),+ })? $text:literal
            $(=> $($remedy:ident $({ $($key:ident: $value:expr),+ })?),+)?;)+
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
        #[serde(tag = "kind", rename_all = "kebab-case", rename_all_fields = "camelCase")]
        #[expect(missing_docs, reason = "each is what its sentence says")]
        pub enum $enum {
            $($name $({ $($field: $type),+ })?),+
        }

        impl $enum {
            /// Every sentence, with the names of its values in braces.
            pub const SENTENCES: &'static [&'static str] = &[$($text),+];

            /// The next steps that the sentence offers, in the order of the text.
            #[allow(unused_variables, reason = "remedies use only some of the values")]
            pub fn list_remedies(&self) -> Vec<Remedy> {
                match self {
                    $(Self::$name $({ $($field),+ })? => vec![$($(Remedy::$remedy $({ $($key: $value.to_string()),+ })?),+)?]),+
                }
            }
        }

        $crate::planner::plan::sentence::causes! { $enum $([$($cause)?] $name;)+ }

        impl std::fmt::Display for $enum {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$name $({ $($field),+ })? => write!(f, $text $($(, Remedy::$remedy $({ $($key: $value.to_string()),+ })?)+)?)),+
                }
            }
        }
    };
}

/// Adds the methods `kind` and `cause` to an enum whose rows begin with a cause.
macro_rules! causes {
    ($enum:ident $([] $name:ident;)+) => {};
    ($enum:ident $([$cause:ident] $name:ident;)+) => {
        /// A reason without its values, which is stored with a wait.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[expect(missing_docs, reason = "each is what its sentence says")]
        pub enum ReasonKind {
            $($name,)+
            #[default]
            #[serde(other)]
            Unknown,
        }

        impl $enum {
            /// Which sentence this is.
            pub fn kind(&self) -> ReasonKind {
                match self {
                    $(Self::$name { .. } => ReasonKind::$name),+
                }
            }

            /// The machine-readable cause, which also determines what resolves the wait.
            pub fn cause(&self) -> Cause {
                match self {
                    $(Self::$name { .. } => Cause::$cause),+
                }
            }
        }
    };
}

pub(crate) use causes;
pub(crate) use sentences;

/// The values in a sentence. `kind` names the sentence, and determines the other fields.
#[derive(schemars::JsonSchema)]
#[expect(dead_code, reason = "the schema describes all sentences with this type")]
pub(crate) struct SentenceValues {
    kind: String,
}
