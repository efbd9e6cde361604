package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/hcl/v2"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
)

func config(t *testing.T, text string) (*serverConfig, []string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.hcl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, diags := readServerConfig(file)
	said := make([]string, 0, len(diags))
	for _, d := range diags {
		said = append(said, fmt.Sprintf("%d %s", lineOf(d), d.Summary))
	}
	return c, said
}

func TestServerConfigDefaults(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", "/srv/novaplan")
	c, said := config(t, `name = "alpha"`)
	if len(said) > 0 {
		t.Fatal(said)
	}
	c.at = nil
	want := &serverConfig{
		Name: "alpha", Fleet: "default", Mode: state.Real, DataDir: "/srv/novaplan", Address: "127.0.0.1:8440",
		Expect: 1, Profile: cluster.LAN,
		SecretsKey: "/srv/novaplan/secrets.key", SimDir: "/srv/novaplan/hosts", Metrics: metricsForSome,
		Grace:        30 * time.Second,
		LookInterval: time.Minute,
	}
	if diff := cmp.Diff(want, c, cmp.AllowUnexported(serverConfig{})); diff != "" {
		t.Error(diff)
	}
	c, _ = config(t, `retry_join = ["10.0.0.2:8440"]`)
	if c.Expect != 0 {
		t.Errorf("who knows of others begins with %d members", c.Expect)
	}
}

func TestServerConfigFindsEveryMistake(t *testing.T) {
	for name, test := range map[string]struct {
		text string
		want []string
	}{
		"values": {"mode = \"fake\"\nadress = \"x\"\nbootstrap_expect = 2.5\nretry_join = [null]\ntls {\n" +
			"  ca = \"ca.pem\"\n}\nlog { level = \"loud\" }\ngrace = \"soon\"\ntimeouts = 3\n" +
			"look_interval = \"10ms\"\n",
			[]string{
				"1 Wrong value for mode", "2 Unsupported argument", "3 Wrong value for bootstrap_expect",
				"4 Wrong value for retry_join",
				"5 Missing cert", "5 Missing key", "8 Wrong value for level", "9 Wrong value for grace",
				"10 Wrong value for timeouts", "11 Wrong value for look_interval",
			}},
		"together": {"name = \"a b\"\naddress = \"0.0.0.0:8440\"\nbootstrap_expect = 4\nspec_dir = \"nowhere\"\n" +
			"retry_join = [\"x\"]\nadvertise = \":1\"\ndata_dir = \"server.hcl\"\n",
			[]string{
				"1 Not a name", "2 Others reach this address, and there is no certificate",
				"3 An even number of members", "4 No such folder",
				"5 Not an address", "6 Not an address", "7 Not a folder",
			}},
		"nobody":     {"bootstrap_expect = 3\n", []string{"1 The others are nowhere to be found"}},
		"joins none": {"bootstrap_expect = 0\n", []string{"1 Nobody to join"}},
		"twice":      {"log {}\nlog {}\n", []string{"2 A second log block"}},
		"settings": {"settings {\n  auto_apply = \"some\"\n  max_changes = 0.5\n  max_percent = 101\n" +
			"  drift = { host = \"mend\" }\n}\n",
			[]string{
				"2 Wrong value for auto_apply", "3 Wrong value for max_changes", "4 Wrong value for max_percent",
				"5 Wrong value for drift",
			}},
		"no cap":     {"settings {\n  max_changes = 0\n  max_percent = 0\n}\n", []string{"2 A cap of nothing"}},
		"credential": {"secrets_key = \"${credentials}/key\"\n", []string{"1 Unknown variable"}},
		"syntax":     {"name = \n", []string{"1 Invalid expression"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, said := config(t, test.text)
			if diff := cmp.Diff(test.want, said); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// The configuration is typed by the same people as a spec, and is read like one.
func TestServerConfigAsPeopleTypeIt(t *testing.T) {
	for text, want := range map[string]string{
		"name\u00a0= \"alpha\"":         "",
		"\u200bname = \"alpha\"\r\n":    "",
		`grace = "1m30s"`:               "",
		`look_interval = "1d12h"`:       "",
		`grace = 30s`:                   `Write it in quotes: "30s".`,
		`grace = "30 sec"`:              `write "30s"`,
		`grace = "-1s"`:                 "from 0 to ten years",
		`mode = sim`:                    `Write it in quotes: "sim".`,
		`name = 'alpha'`:                `write "alpha"`,
		`name = $HOSTNAME`:              "Write the value itself, in quotes.",
		`name: "alpha"`:                 "write name = ...",
		`address = 127.0.0.1:8440`:      `"127.0.0.1:8440"`,
		`secrets_key = "${credential}"`: "credential",
	} {
		file := filepath.Join(t.TempDir(), "server.hcl")
		if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, diags := readServerConfig(file)
		if got := diags.Error(); len(diags) > 1 || (want == "") != (len(diags) == 0) || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// A key that can't be used is found before the first secret needs it.
func TestServerChecksItsKey(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "folder"), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := seal.LoadOrCreateFile(filepath.Join(dir, "good")); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(filepath.Join(dir, "good"))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"empty": "", "damaged": string(good[:len(good)/2]), "marked": "\ufeff" + string(good),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{
		"good": "", "marked": "", "none yet": "", "empty": "is damaged", "damaged": "is damaged",
		"folder": "is a folder",
	} {
		c := &serverConfig{SecretsKey: filepath.Join(dir, name), Expect: 1}
		diags := c.checkKey(hcl.DiagError)
		if got := diags.Error(); diags.HasErrors() != (want != "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestServerConfigKnowsCredentials(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials/novaplan.service")
	c, said := config(t, "secrets_key = \"${credentials}/secrets.key\"\ndata_dir = \"data\"")
	if len(said) > 0 || c.SecretsKey != "/run/credentials/novaplan.service/secrets.key" {
		t.Errorf("%v, %q", said, c.SecretsKey)
	}
	if !filepath.IsAbs(c.DataDir) || filepath.Base(c.DataDir) != "data" {
		t.Errorf("data_dir is %q: want it beside the configuration", c.DataDir)
	}
}

func TestNotify(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "30000000")
	t.Setenv("WATCHDOG_PID", fmt.Sprint(os.Getpid()))
	n := newNotifier()
	n.tell("READY=1\nSTATUS=%s", "ready")
	got := make([]byte, 100)
	size, err := socket.Read(got)
	if err != nil || string(got[:size]) != "READY=1\nSTATUS=ready" || n.watchdog != 30*time.Second {
		t.Errorf("%q, %v, watchdog %v", got[:size], err, n.watchdog)
	}
	t.Setenv("WATCHDOG_PID", "1")
	if n := newNotifier(); n.watchdog != 0 {
		t.Error("the watchdog of another process was taken for ours")
	}
}

// TestWatchdogBites feeds the watchdog twice in each of its intervals while the server is alive, and not afterwards.
func TestWatchdogBites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	n := notifier{socket: path, watchdog: 20 * time.Second}
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 59*time.Second)
		defer cancel()
		n.watch(ctx, func() bool { return time.Since(begun) < 25*time.Second })
	})
	n.tell("END")
	var got []string
	for text := make([]byte, 100); len(got) == 0 || got[len(got)-1] != "END"; {
		size, err := socket.Read(text)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(text[:size]))
	}
	// at 0, 10 and 20 s
	if diff := cmp.Diff([]string{"WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1", "END"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestLogSaysWhere(t *testing.T) {
	var b bytes.Buffer
	newLog(&b, &serverConfig{LogJSON: true}, slog.LevelInfo).Info("hello", "request", "r1")
	if got := b.String(); !strings.Contains(got, `"source":"novaplan/server_test.go:`) ||
		!strings.Contains(got, `"request":"r1"`) {
		t.Error(got)
	}
}

// Whatever callers make up, and whatever it is answered with, there are no more routes than the API has.
func TestRoutesAreFew(t *testing.T) {
	known, err := newRoutes("dev")
	if err != nil {
		t.Fatal(err)
	}
	for request, want := range map[string]string{
		"POST /v1/plan": "POST /v1/plan", "DELETE /v1/members/alpha": "DELETE /v1/members/{id}",
		"GET /healthz":      "GET /healthz",
		"GET /openapi.json": "GET /openapi.json", "GET /made/up": "other", "GET /v1/made-up": "other",
		"GET //made//up":           "other",
		"GET /v1/plans/../made-up": "other", "HACK /v1/plan": "other", "GET /": "other",
		"CONNECT example.org:443": "other",
		"GET /v1//status":         "GET /v1/status", // which is where it is sent on to
	} {
		method, path, _ := strings.Cut(request, " ")
		r := httptest.NewRequest("GET", "/", nil)
		r.Method, r.URL.Path = method, path
		if got := known.of(r); got != want {
			t.Errorf("%s counts as %s, want %s", request, got, want)
		}
	}
}

// TestTheServiceLeavesRemovedMembers alone: the package knows the exit code.
func TestTheServiceLeavesRemovedMembers(t *testing.T) {
	unit, err := os.ReadFile("../../packaging/novaplan.service")
	if err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", exitRemoved); !strings.Contains(string(unit), want) {
		t.Errorf("the service lacks %q", want)
	}
}

// TestPackagedConfiguration checks the configuration that comes with the Debian package: as it is, and with all that it
// suggests.
func TestPackagedConfiguration(t *testing.T) {
	const file = "../../packaging/server.hcl"
	c, _, diags := readServerConfig(file)
	if len(diags) > 0 || c.DataDir != "/var/lib/novaplan" || c.Address != defaultAddress || c.Expect != 1 {
		t.Errorf("as it comes: %s, %v", c.summary(), diags)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, line := range []string{
		"tls ca create -dir " + dir, "tls cert create -server alpha -ip 10.0.0.1 -dir " + dir,
	} {
		if code := run(t.Context(), strings.Fields(line),
			&cli{In: &bytes.Buffer{}, Out: &bytes.Buffer{}, Err: &bytes.Buffer{}}); code != 0 {
			t.Fatalf("novaplan %s: exit %d", line, code)
		}
	}
	t.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials")
	suggested := regexp.MustCompile(`(?m)^# ((?:\w+ +=|tls|archive|  \w+ +=|\}).*)$`).ReplaceAllString(string(text),
		"$1")
	path := filepath.Join(dir, "server.hcl")
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(suggested, "/etc/novaplan/fleet", dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, diags = readServerConfig(path)
	if len(diags) > 0 || c.Name != "alpha" || c.Expect != 3 || c.SecretsKey != "/run/credentials/novaplan_secrets.key" {
		t.Errorf("with all that it suggests: %s, %v\n%s", c.summary(), diags, suggested)
	}
}

// ports replaces words in a file by ports that nobody has at the moment: ports FILE WORD...
func ports(ts *testscript.TestScript, _ bool, args []string) {
	path := ts.MkAbs(args[0])
	text, err := os.ReadFile(path)
	ts.Check(err)
	for _, word := range args[1:] {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		ts.Check(err)
		defer l.Close()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		text = bytes.ReplaceAll(text, []byte(word), []byte(port))
	}
	ts.Check(os.WriteFile(path, text, 0o644))
}
