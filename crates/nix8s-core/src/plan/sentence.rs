//! The format in which the wording of plans is defined: one row for each sentence, with its name, its values
//! and its text.

/// Defines an enum from rows such as `[Cause] Name { value: Type } "text with {value}";`. Tests compare the variants, programs
/// read them as JSON, and `Display` prints the text.
macro_rules! sentences {
    (
        $(#[$meta:meta])* $enum:ident
        $($([$cause:ident])? $name:ident $({ $($field:ident: $type:ty),+ })? $text:literal;)+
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
        }

        $crate::plan::sentence::causes! { $enum $([$($cause)?] $name;)+ }

        impl std::fmt::Display for $enum {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                match self {
                    $(Self::$name $({ $($field),+ })? => write!(f, $text)),+
                }
            }
        }
    };
}

/// Adds the method `cause` to an enum whose rows begin with a cause.
macro_rules! causes {
    ($enum:ident $([] $name:ident;)+) => {};
    ($enum:ident $([$cause:ident] $name:ident;)+) => {
        impl $enum {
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
