package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/internal/attention"
)

func TestNotifyMistakes(t *testing.T) {
	_, said := readText(t, `notify "a" {}
notify "a" {
  kinds = ["fenced"]
  webhook {
    url_file    = "server.hcl"
    secret_file = "server.hcl"
  }
}
notify "b" {
  mail {
    server        = "mail.example.org"
    security      = "none"
    to            = ["a@example.org\nBcc: b@example.org"]
    password_file = "missing"
  }
}
notify "c" {
  kinds  = ["frozen"]
  except = ["frozen"]
  command { program = "echo hello" }
}
notify "d" {
  severity  = "critical"
  kinds     = ["frozen", "pool_filling"]
  heartbeat = "48h"
  webhook { url = "https://example.org" }
}`)
	if diff := cmp.Diff([]string{
		"1 Not one way of delivery", "2 A second notify block of this name", "3 Wrong value for kinds",
		"5 Wrong value for url_file", "6 Wrong value for secret_file", "10 Missing from", "10 Half a login",
		"11 Wrong value for server", "13 Wrong value for to", "14 Wrong value for password_file",
		"14 password_file needs TLS", "17 No kind is left", "20 Wrong value for program",
		"24 Never critical", "25 Wrong value for heartbeat",
	}, said); diff != "" {
		t.Error(diff)
	}
}

func TestNotifyAsInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../../../docs/servers/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	reference, err := os.ReadFile("../../../../../docs/reference/attention.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range notify.Kinds() {
		if !strings.Contains(string(reference), "| `"+string(kind)+"` |") {
			t.Errorf("the manual lacks %s", kind)
		}
	}
	example := ""
	for _, rest := range strings.Split(string(page), "```hcl\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		example += block
	}
	for _, format := range notify.Formats() {
		if !strings.Contains(string(page), "`"+format+"`") {
			t.Errorf("the manual lacks the format %s", format)
		}
	}
	dir := t.TempDir()
	self, _ := os.Executable()
	for name, text := range map[string]string{
		"server.hcl": strings.ReplaceAll(example, "/usr/local/bin/page", filepath.ToSlash(self)),
		"chat.url":   "https://chat.example.org/hooks/1\n", "mail.password": "hunter2\n",
		"monitor.url": "https://monitor.example.org/ping/1\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, _, diags := Read(filepath.Join(dir, "server.hcl"))
	if len(diags) > 0 {
		t.Fatal(diags)
	}
	if m := c.Notify[1].Transport.(*notify.Mail); m.Password != "hunter2" || m.Security != notify.StartTLS ||
		c.Notify[0].Transport.(*notify.Webhook).Format != "slack" ||
		c.Notify[2].Heartbeat != 5*time.Minute || len(c.Notify[2].Kinds) > 0 || c.Notify[3].Severity != "critical" ||
		!slices.Equal(c.Notify[0].Kinds, notify.Kinds()) {
		t.Errorf("%+v, %+v", c.Notify, m)
	}
}

// TestKindsOfAnEarlierReleaseCoverTheLaterOnes names every kind of release 8f62e9a8.
func TestKindsOfAnEarlierReleaseCoverTheLaterOnes(t *testing.T) {
	const released = `no_leader site fencing host_silent evacuation cut_off pool_full storage_missing disk_lost guest_down
		frozen not_ready rollout_halted stalled fence_device pool_filling copy_held backup_failing backup_overdue failover
		n_plus_one member_unhealthy certificate repository overridden spec_refused drift plan_waiting`
	file := filepath.Join(t.TempDir(), "server.hcl")
	text := `notify "old" {
		kinds  = ["` + strings.Join(strings.Fields(released), `", "`) + `"]
		except = ["clock"]
		webhook { url = "https://chat.example.org/hooks/1" }
	}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, diags := Read(file)
	if len(diags) > 0 {
		t.Fatal(diags)
	}
	missed := slices.DeleteFunc(attention.Kinds(), func(k notify.Kind) bool { return slices.Contains(c.Notify[0].Kinds, k) })
	// Receivers hear of one that fails whatever their kinds, unless another one does.
	if want := []notify.Kind{attention.ReceiverFailing, attention.Clock}; !slices.Equal(missed, want) {
		t.Errorf("the receiver misses %v, want %v", missed, want)
	}
}
