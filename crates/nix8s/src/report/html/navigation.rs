//! The bar at the top of each served page, which depends on whether the reader is logged in.

use maud::Markup;
use maud::html;

/// The user who looks at a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader<'a> {
    /// A user who is not logged in, and may only read.
    Anyone,
    /// Logged in, with the CSRF token for forms.
    LoggedIn(&'a str),
}

/// The navigation bar.
pub fn render_bar(reader: Reader<'_>) -> Markup {
    html! {
        nav.top {
            a href="/" { b { "nix8s" } }
            @match reader {
                Reader::Anyone => { a href="/login" { "Log in" } },
                Reader::LoggedIn(form) => {
                    form method="post" action="/logout" {
                        input type="hidden" name="form" value=(form);
                        button.plain { "Log out" }
                    }
                },
            }
        }
    }
}
