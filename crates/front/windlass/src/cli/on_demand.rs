//! Defines commands one by one. All of them together take longer to define than a short task takes to run.
//!
//! clap's own `defer` does not do: settings become defaults of flags, which have to exist before the line is parsed.

/// Makes the enum `Command` of these variants.
macro_rules! commands {
    ($($(#[$attribute:meta])* $variant:ident($args:ty),)*) => {
        #[derive(Debug, clap::Subcommand)]
        pub(crate) enum Command {
            $($(#[$attribute])* $variant($args),)*
        }

        impl Command {
            /// Adds the commands with these names, unless the line has them.
            fn add_named(mut line: clap::Command, names: &[&str]) -> clap::Command {
                $({
                    #[derive(clap::Subcommand)]
                    #[allow(dead_code, reason = "it only defines what `Command` parses")]
                    enum One {
                        $(#[$attribute])* $variant($args)
                    }
                    line = on_demand::add_if_named::<One>(line, names);
                })*
                line
            }
        }
    };
}

pub(super) use commands;

pub(super) fn add_if_named<C: clap::Subcommand>(
    line: clap::Command,
    names: &[&str],
) -> clap::Command {
    match names.iter().find(|name| C::has_subcommand(name)) {
        Some(name) if line.find_subcommand(name).is_none() => C::augment_subcommands(line),
        _ => line,
    }
}
