//! The names of the operator's resources and of its image.

use nix8s_core::model::setting::form;

use crate::context::Cx;

/// Parses the name of a namespace or another resource, which must be a DNS label.
pub fn parse_resource_name(text: &str) -> Result<String, String> {
    (form::LABEL.check)(text).map(|()| text.to_owned()).map_err(|_| format!("it is not {}", form::LABEL.what))
}

/// The image that `make dist` builds. Its registry is `localhost`, so that no cluster pulls a stranger's image of the same name.
const LOCAL_IMAGE: &str = concat!("localhost/nix8s-operator:", env!("CARGO_PKG_VERSION"));

/// The default image. A release that publishes an image names it in `NIX8S_OPERATOR_IMAGE` during the build.
pub fn choose_default_image() -> String {
    option_env!("NIX8S_OPERATOR_IMAGE").unwrap_or(LOCAL_IMAGE).to_owned()
}

/// Says that the default image has to be built first, unless a release has published the image.
pub fn warn_about_local_image(cx: &Cx<'_>, setting: &str) {
    if choose_default_image() == LOCAL_IMAGE {
        cx.out.print_message(&format!(
            "The image {LOCAL_IMAGE} is not published in any registry.\nBuild the image (see docs/guides/operator.md), \
             push it to your registry, and specify it with {setting}."
        ));
    }
}
