package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
)

func readText(t *testing.T, text string) (*Config, []string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.hcl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, diags := Read(file)
	said := make([]string, 0, len(diags))
	for _, d := range diags {
		said = append(said, fmt.Sprintf("%d %s", lineOf(d), d.Summary))
	}
	return c, said
}

func TestServerConfigDefaults(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", "/srv/novaplan")
	c, said := readText(t, `name = "alpha"`)
	if len(said) > 0 {
		t.Fatal(said)
	}
	c.ranges, c.source, c.dir = nil, nil, ""
	want := &Config{
		Name: "alpha", Fleet: "default", Mode: state.Real, DataDir: "/srv/novaplan", Address: "127.0.0.1:8440",
		Expect: 1, Profile: cluster.LAN,
		SecretsKey: "/srv/novaplan/secrets.key", SimDir: "/srv/novaplan/hosts", Metrics: MetricsAuthenticated,
		Grace:           30 * time.Second,
		UsageInterval:   30 * time.Second,
		ObserveInterval: time.Minute,
	}
	if diff := cmp.Diff(want, c, cmp.AllowUnexported(Config{})); diff != "" {
		t.Error(diff)
	}
	c, _ = readText(t, `retry_join = ["10.0.0.2:8440"]`)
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
		"nobody":     {"bootstrap_expect = 3\n", []string{"1 No addresses of the other members"}},
		"joins none": {"bootstrap_expect = 0\n", []string{"1 No member to join"}},
		"twice":      {"log {}\nlog {}\n", []string{"2 A second log block"}},
		"settings": {"settings {\n  auto_apply = \"some\"\n  max_changes = 0.5\n  max_percent = 101\n" +
			"  drift = { host = \"mend\" }\n}\n",
			[]string{
				"2 Wrong value for auto_apply", "3 Wrong value for max_changes", "4 Wrong value for max_percent",
				"5 Wrong value for drift",
			}},
		"no limit":   {"settings {\n  max_changes = 0\n  max_percent = 0\n}\n", []string{"2 A limit of zero"}},
		"credential": {"secrets_key = \"${credentials}/key\"\n", []string{"1 Unknown variable"}},
		"syntax":     {"name = \n", []string{"1 Invalid expression"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, said := readText(t, test.text)
			if diff := cmp.Diff(test.want, said); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// The configuration is parsed with the same tolerance and diagnostics as a spec.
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
		_, _, diags := Read(file)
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
		c := &Config{SecretsKey: filepath.Join(dir, name), Expect: 1}
		diags := c.CheckKey(hcl.DiagError)
		if got := diags.Error(); diags.HasErrors() != (want != "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestServerConfigKnowsCredentials(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", "/run/credentials/novaplan.service")
	c, said := readText(t, "secrets_key = \"${credentials}/secrets.key\"\ndata_dir = \"data\"")
	if len(said) > 0 || c.SecretsKey != "/run/credentials/novaplan.service/secrets.key" {
		t.Errorf("%v, %q", said, c.SecretsKey)
	}
	if !filepath.IsAbs(c.DataDir) || filepath.Base(c.DataDir) != "data" {
		t.Errorf("data_dir is %q: want it beside the configuration", c.DataDir)
	}
}

func TestArchiveBlockMistakes(t *testing.T) {
	_, said := readText(t, "archive {\n  keep = 0\n  keep_daily = 1.5\n  interval = \"0s\"\n}\n")
	want := []string{
		"1 Missing dir", "2 Wrong value for keep", "3 Wrong value for keep_daily", "4 Wrong value for interval",
	}
	if diff := cmp.Diff(want, said); diff != "" {
		t.Error(diff)
	}
	if c, _ := readText(t, `archive { dir = "server.hcl" }`); !c.CheckArchiveDir().HasErrors() {
		t.Error("a file passes for a folder")
	}
}
