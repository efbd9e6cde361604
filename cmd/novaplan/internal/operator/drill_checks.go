package operator

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
)

// drill is one trial restore of an archive.
type drill struct {
	file, key, simDir string
	images            string // a folder, or ""
	maxAge            time.Duration
	hosts             bool
	cli               *cli.Context

	info     *cluster.ArchiveInfo // set once the archive was read
	restored *state.State         // set once a cluster has started from it
}

// drillReport is the result of a drill.
type drillReport struct {
	File    string               `json:"file"`
	Passed  bool                 `json:"passed"`
	Archive *cluster.ArchiveInfo `json:"archive,omitempty"`
	Checks  []drillCheck         `json:"checks"`
}

type drillCheck struct {
	Name    string   `json:"name"`
	Result  string   `json:"result"`
	Summary string   `json:"summary"`
	Detail  []string `json:"detail,omitempty"`
}

// The results of a check.
const (
	drillOK      = "ok"
	drillWarning = "warning"
	drillSkipped = "skipped"
	drillFailed  = "failed"
)

func newCheck(result, format string, args ...any) drillCheck {
	return drillCheck{Result: result, Summary: fmt.Sprintf(format, args...)}
}

// run performs every check whose prerequisites hold, even after a failure.
func (d *drill) run(ctx context.Context) *drillReport {
	r := &drillReport{File: d.file, Passed: true}
	add := func(name string, check drillCheck) {
		check.Name = name
		r.Checks = append(r.Checks, check)
		r.Passed = r.Passed && check.Result != drillFailed
	}
	add("archive", d.checkArchive())
	r.Archive = d.info
	if d.info != nil {
		add("age", d.checkAge())
		add("restore", d.checkRestore(ctx))
	}
	if d.restored != nil {
		add("secrets", d.checkSecrets())
		if needed := uploads.Needed(*d.restored); len(needed) > 0 || d.images != "" {
			add("images", d.checkImages(ctx, needed))
		}
		add("hosts", d.checkHosts(ctx))
	}
	return r
}

func (d *drill) checkArchive() drillCheck {
	file, err := os.Open(d.file)
	if err != nil {
		return newCheck(drillFailed, "%s", err)
	}
	defer file.Close()
	info, err := cluster.InspectArchive(file)
	if err != nil {
		return newCheck(drillFailed, "%s", err)
	}
	d.info = &info
	if info.Revision == 0 {
		return newCheck(drillFailed,
			"nothing was applied to cluster %.8s when this was saved, so it brings no fleet back: "+
				"name another archive", info.ClusterID)
	}
	return newCheck(drillOK, "fleet %s, revision %d, %s, %s", info.Fleet, info.Revision,
		render.Count(info.Hosts, "host"), render.Count(info.Instances, "instance"))
}

func (d *drill) checkAge() drillCheck {
	old := time.Since(d.info.Created)
	switch {
	case old < -state.MaxClockJump:
		return newCheck(drillFailed, "it is dated %s ahead: check the clocks, here and on the server", render.Age(-old))
	case d.maxAge > 0 && old > d.maxAge:
		return newCheck(drillFailed, "saved %s ago, more than -max-age allows: see the server's log", render.Age(old))
	}
	return newCheck(drillOK, "saved %s ago", render.Age(old))
}

func (d *drill) checkRestore(ctx context.Context) drillCheck {
	st, err := cluster.DrillRestore(ctx, d.file)
	if err != nil {
		return newCheck(drillFailed, "%s", err)
	}
	d.restored = &st
	return newCheck(drillOK, "a cluster began with it, led and took a write")
}

// checkSecrets checks that the key opens the secrets of every revision. Older revisions only matter for rollbacks, so
// they cause a warning.
func (d *drill) checkSecrets() drillCheck {
	var key *seal.Key
	advice := "name the copy of secrets_key with -key"
	if d.key != "" {
		var err error
		if key, err = seal.LoadFile(d.key); err != nil {
			return newCheck(drillFailed, "%s", err)
		}
		advice = d.key + " is another key than the servers had then; if it was changed since, try FILE.dropped"
	}
	found, lost, heads := 0, 0, d.restored.Heads()
	for _, rev := range d.restored.Revisions.All() {
		secrets, err := d.restored.SecretsOf(rev)
		if err != nil {
			return newCheck(drillFailed, "revision %d can't be read: %s", rev.Number, err)
		}
		found += len(secrets)
		for _, secret := range secrets {
			if len(secret.Sealed) == 0 || key != nil && key.SealedBy(secret) != "" {
				continue
			}
			if rev.Number == heads[rev.TenantName()] {
				return newCheck(drillFailed, "the secrets of the applied spec can't be opened: %s", advice)
			}
			lost++
			break
		}
	}
	for secret := range d.restored.ConfigSecrets() {
		const text = "the fleet's blocks of server.hcl can't be opened: %s"
		if found++; key == nil {
			return newCheck(drillWarning, text, advice)
		} else if key.SealedBy(secret) == "" {
			return newCheck(drillFailed, text, advice)
		}
	}
	switch {
	case lost > 0:
		return newCheck(drillWarning, "%s can't be rolled back to: %s", render.Count(lost, "older revision"), advice)
	case found == 0:
		return newCheck(drillOK, "there are none")
	}
	return newCheck(drillOK, "the key opens all")
}

// checkImages checks that the files of uploaded images are backed up too.
func (d *drill) checkImages(ctx context.Context, needed []uploads.File) drillCheck {
	const noun = "uploaded image"
	var lacking []string
	for _, f := range needed {
		if d.images == "" || ctx.Err() != nil {
			lacking = append(lacking, fmt.Sprintf("%s: %s", f.Image, f.Name()))
		} else if err := f.Verify(d.images); err != nil {
			lacking = append(lacking, fmt.Sprintf("%s: %s", f.Image, err))
		}
	}
	check := newCheck(drillOK, "%s has the content of %s", d.images, render.Count(len(needed), noun))
	if d.images == "" {
		check = newCheck(drillWarning, "the archive lacks the content of %s: back up uploaded-images in a member's "+
			"data_dir, and name the copy with -images", render.Count(len(lacking), noun))
	} else if len(lacking) > 0 {
		check = newCheck(drillFailed, "%s would be lost: copy uploaded-images from a member's data_dir to %s again",
			render.Count(len(lacking), noun), d.images)
	}
	check.Detail = lacking
	return check
}
