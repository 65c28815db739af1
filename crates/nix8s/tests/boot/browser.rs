//! Headless Chromium, controlled through its pipe (--remote-debugging-pipe). It clicks and types like a user, on one
//! page at a time.

use std::io::BufRead;
use std::io::BufReader;
use std::io::Write;
use std::process::Child;
use std::process::ChildStdin;
use std::process::ChildStdout;
use std::process::Command;
use std::process::Stdio;

use serde_json::Value;
use serde_json::json;
use tempfile::TempDir;

use crate::place::is_there;

/// A function that scrolls to an element and returns where its middle is.
const MIDDLE: &str = "((it) => { it.scrollIntoView({ block: 'center' }); const at = it.getBoundingClientRect(); \
                      return [at.x + at.width / 2, at.y + at.height / 2]; })";

/// A browser with one page.
pub struct Browser {
    child: Child,
    to: ChildStdin,
    from: BufReader<ChildStdout>,
    session: Option<String>,
    last: u64,
    /// The number of pages that were loaded.
    loaded: u64,
    _profile: TempDir,
}

impl Browser {
    /// Starts the browser; `None` if Chromium is not installed.
    pub fn open() -> Option<Self> {
        Self::open_with(Command::new("sh"))
    }

    /// Starts the browser with a command that runs `sh` somewhere else.
    pub fn open_with(mut shell: Command) -> Option<Self> {
        let name =
            ["chromium", "chromium-browser", "google-chrome"].into_iter().find(|name| is_there(name))?;
        let profile = tempfile::tempdir().unwrap();
        // It reads commands from file descriptor 3, and answers on 4.
        let mut child = shell
            .args(["-c", "exec \"$0\" \"$@\" 3<&0 4>&1 </dev/null >/dev/null 2>&1", name])
            .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--remote-debugging-pipe"])
            .args([
                "--no-first-run",
                "--disable-background-networking",
                "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            ])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (to, from) = (child.stdin.take().unwrap(), BufReader::new(child.stdout.take().unwrap()));
        let mut browser = Self { child, to, from, session: None, last: 0, loaded: 0, _profile: profile };
        let page = browser.call("Target.createTarget", &json!({ "url": "about:blank" }));
        let attach = json!({ "targetId": page["targetId"], "flatten": true });
        let session =
            browser.call("Target.attachToTarget", &attach)["sessionId"].as_str().unwrap().to_owned();
        browser.session = Some(session);
        browser.call("Page.enable", &json!({}));
        Some(browser)
    }

    /// Opens a page.
    pub fn go(&mut self, url: &str) {
        let before = self.loaded;
        self.call("Page.navigate", &json!({ "url": url }));
        self.wait_for_page(before);
        // What was loaded may have been the empty page with which the browser starts.
        self.wait_until("document.readyState === 'complete'");
    }

    /// Clicks on an element that nothing covers, and waits for the next page.
    pub fn click(&mut self, selector: &str) {
        let before = self.loaded;
        // In one go, because the page replaces its content.
        self.ask(&format!(
            "(() => {{ const it = document.querySelector({selector:?}); \
             if (!it.contains(document.elementFromPoint(...{MIDDLE}(it)))) throw 'it is covered'; it.click(); }})()"
        ));
        self.wait_for_page(before);
    }

    /// Presses the mouse button on an element, and does not release it.
    pub fn press(&mut self, selector: &str) {
        let place = self.ask(&format!("{MIDDLE}(document.querySelector({selector:?}))"));
        let press = json!({ "type": "mousePressed", "x": place[0], "y": place[1], "button": "left", "clickCount": 1 });
        self.call("Input.dispatchMouseEvent", &press);
    }

    /// Types into a field.
    pub fn write(&mut self, selector: &str, text: &str) {
        self.ask(&format!("document.querySelector({selector:?}).focus()"));
        self.call("Input.insertText", &json!({ "text": text }));
    }

    /// The visible text of the page.
    pub fn text(&mut self) -> String {
        self.ask("document.body.innerText").as_str().unwrap().to_owned()
    }

    /// Waits until the page contains a string. The page is not reloaded.
    pub fn wait_for(&mut self, text: &str) {
        self.wait_until(&format!("document.body.innerText.includes({text:?})"));
    }

    /// Waits until the table row that starts with this name contains a string.
    pub fn wait_for_state(&mut self, name: &str, state: &str) {
        let is_it = format!("row.cells[0].innerText === {name:?} && row.innerText.includes({state:?})");
        self.wait_until(&format!("[...document.querySelectorAll('tr')].some((row) => {is_it})"));
    }

    fn wait_until(&mut self, condition: &str) {
        self.ask(&format!(
            "new Promise((done, failed) => {{ const look = () => {condition} ? done(true) : setTimeout(look, 50); look(); \
             setTimeout(() => failed(document.body.innerText), 300000); }})"
        ));
    }

    /// By how much the content is wider than a screen of this width.
    pub fn overflow(&mut self, width: u32) -> i64 {
        let screen = json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": width < 600 });
        self.call("Emulation.setDeviceMetricsOverride", &screen);
        self.ask("document.documentElement.scrollWidth - document.documentElement.clientWidth")
            .as_i64()
            .unwrap()
    }

    /// The value of a JavaScript expression on the page.
    pub fn ask(&mut self, expression: &str) -> Value {
        let question = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let answer = self.call("Runtime.evaluate", &question);
        assert_eq!(answer["exceptionDetails"], Value::Null, "{expression}");
        answer["result"]["value"].clone()
    }

    fn wait_for_page(&mut self, before: u64) {
        while self.loaded == before {
            self.hear();
        }
    }

    fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.last += 1;
        let mut message = json!({ "id": self.last, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            message["sessionId"] = session.as_str().into();
        }
        write!(self.to, "{message}\0").unwrap();
        loop {
            let heard = self.hear();
            if heard["id"] == self.last {
                assert_eq!(heard["error"], Value::Null, "{method}");
                return heard["result"].clone();
            }
        }
    }

    fn hear(&mut self) -> Value {
        let mut bytes = Vec::new();
        self.from.read_until(0, &mut bytes).unwrap();
        assert_eq!(bytes.pop(), Some(0), "Chromium ended: {:?}", self.child.wait());
        let heard: Value = serde_json::from_slice(&bytes).unwrap();
        self.loaded += u64::from(heard["method"] == "Page.loadEventFired");
        heard
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
