//! Defines enums whose values have a name in the API, the command line and the documentation.

/// Defines an enum with `ALL`, `name`, `Display` and `FromStr`. A message of the API has the name, and can be compared
/// with a value: `run.state == TaskState::Queued`.
#[macro_export]
macro_rules! named_enum {
    ($(#[$meta:meta])* $type:ident { $($(#[$doc:meta])* $value:ident = $name:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $type {
            $($(#[$doc])* $value,)*
        }

        impl $type {
            /// All values, in their order.
            pub const ALL: [$type; [$($name),*].len()] = [$($type::$value,)*];

            /// The name used in the API, the command line and the documentation.
            pub fn name(self) -> &'static str {
                match self {
                    $($type::$value => $name,)*
                }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl PartialEq<$type> for String {
            fn eq(&self, value: &$type) -> bool {
                self == value.name()
            }
        }

        impl std::str::FromStr for $type {
            type Err = ();

            fn from_str(name: &str) -> Result<$type, ()> {
                $type::ALL.into_iter().find(|value| value.name() == name).ok_or(())
            }
        }
    };
}
