//go:build linux

package labtest

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// Ceph is a pool in the lab's Ceph cluster.
type Ceph struct {
	Monitor string `json:"monitor"` // address and port
	User    string `json:"user"`
	Key     string `json:"key"`
	Pool    string `json:"pool"`
	Conf    string `json:"conf"` // a ceph.conf with which Ceph's programs log in as the administrator

	lab *Lab
}

// Ceph starts the lab's cluster and creates a pool in it, unless they exist.
func (l *Lab) Ceph(pool string) *Ceph {
	l.t.Helper()
	tier.Require(l.t, tier.CI, "Ceph")
	c := &Ceph{lab: l}
	out, err := l.Do(l.t.Context(), "ceph", "-pool", pool, "-json")
	if err == nil {
		err = json.Unmarshal([]byte(out), c)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return c
}

// Path returns the path by which the record and the drivers know the pool.
func (c *Ceph) Path() string { return "rbd:" + c.Pool }

// Block returns a pool block for it.
func (c *Ceph) Block(label string) string {
	return fmt.Sprintf(`pool %q {
  type = "rbd"
  ceph {
    pool     = %q
    monitors = [%q]
    user     = %q
    key      = %q
  }
}
`, label, c.Pool, c.Monitor, c.User, c.Key)
}

// Try runs ceph, rbd or rados as the administrator, and returns its output.
func (c *Ceph) Try(program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, program, append([]string{"-c", c.Conf}, args...)...)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w: %s", program, args, err, &messages)
	}
	return string(out), err
}

// Run is Try for a command that must succeed.
func (c *Ceph) Run(program string, args ...string) string {
	c.lab.t.Helper()
	out, err := c.Try(program, args...)
	if err != nil {
		c.lab.t.Fatal(err)
	}
	return out
}

// Hang stops the cluster's OSD, so that all its pools hang.
func (c *Ceph) Hang() { c.lab.t.Helper(); c.lab.mustDo("ceph", "hang") }

// Resume undoes Hang, which Lab.Heal doesn't.
func (c *Ceph) Resume() { c.lab.t.Helper(); c.lab.mustDo("ceph", "resume") }
