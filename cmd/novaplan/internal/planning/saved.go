package planning

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/login"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/durable"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/spec/lang"
)

// A plan file is a header line followed by JSON. Fields may be added; the version changes only when an existing field
// changes its meaning.
const (
	planFilePrefix = "novaplan-plan/"
	planFileFormat = planFilePrefix + "3"
)

// planFile holds a plan and its sealed spec. A plan made by a server can be applied from anywhere; any other needs the
// folder that has its record.
type planFile struct {
	Dir      string           `json:"dir"` // the absolute path of the spec
	Simulate bool             `json:"simulate,omitempty"`
	Served   bool             `json:"served,omitempty"` // made by a server
	Cluster  string           `json:"cluster"`          // the ID of the record
	Fleet    string           `json:"fleet,omitempty"`  // the fleet of the record
	Machine  string           `json:"machine,omitempty"`
	Commit   string           `json:"commit,omitempty"` // the git commit of the spec
	Request  wire.PlanRequest `json:"request"`
	Plan     *wire.Plan       `json:"plan"`

	Outputs lang.SavedOutputs `json:"outputs"`          // shown when it is applied
	Logins  login.Ways        `json:"logins,omitempty"` // likewise; the sealed spec no longer tells them

	UserData []formerUserData `json:"former_user_data,omitempty"` // for show to compare by line

	Provenance *wire.Provenance `json:"provenance,omitempty"` // more about Commit
	// Unsure and Defaulted are as in specdir.Standing.
	Unsure    string `json:"unsure,omitempty"`
	Defaulted string `json:"defaulted,omitempty"`
}

// Save writes a plan file that only its owner can read: even with sealed secrets it reveals much about the fleet.
func (p *Proposal) Save(path string) error {
	dir, err := filepath.Abs(p.Location.Dir)
	if err != nil {
		return err
	}
	machine, _ := os.Hostname() // The name is only used in messages.
	data, err := json.Marshal(planFile{
		Dir: dir, Simulate: p.Location.Simulate, Served: p.Session.Remote, Cluster: p.Session.Peer.Cluster,
		Fleet: p.Session.Peer.Fleet, Machine: machine, Commit: p.GitCommit(),
		Request: p.Request, Plan: p.Plan, Outputs: p.Folder.SaveOutputs(), Logins: p.Logins,
		UserData: p.listFormerUserData(), Provenance: p.provenance(),
		Unsure: p.Standing.Unsure, Defaulted: p.Standing.Defaulted,
	})
	if err != nil {
		return err
	}
	if err := replaceFile(path, append([]byte(planFileHeader(data)), data...)); err != nil {
		return fmt.Errorf("save plan: %w", err)
	}
	return nil
}

// replaceFile atomically replaces path with a file that only its owner can read.
func replaceFile(path string, content []byte) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no file", path)
	}
	if err := durable.WriteFile(path, content); err != nil {
		return fmt.Errorf("%s: %w", path, render.WithoutPath(err))
	}
	return nil
}

// planFileHeader is the first line: the format, and a checksum of the rest.
func planFileHeader(data []byte) string {
	return fmt.Sprintf("%s sha256:%x\n", planFileFormat, sha256.Sum256(data))
}

// readPlanFile reads a saved plan.
func readPlanFile(path string) (*planFile, error) {
	all, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	head, data, _ := bytes.Cut(all, []byte("\n"))
	f := new(planFile)
	switch format, _, _ := strings.Cut(string(head), " "); {
	case !strings.HasPrefix(format, planFilePrefix):
		return nil, fmt.Errorf("%s is no saved plan; novaplan plan -out FILE writes one", path)
	case format != planFileFormat:
		return nil, fmt.Errorf("%s was saved by another version of novaplan; plan again", path)
	case string(head)+"\n" != planFileHeader(data), json.Unmarshal(data, f) != nil, f.Plan == nil:
		return nil, fmt.Errorf("%s is damaged: it isn't what novaplan plan -out wrote; plan again", path)
	}
	return f, nil
}

// ShowSaved prints a saved plan as the command did that saved it. It opens no record.
func ShowSaved(c *cli.Context, path string, opts Options) error {
	f, err := readPlanFile(path)
	if err != nil {
		return err
	}
	s, err := api.DecodeSpec(f.Request.Spec)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	c.SetTenant(s.TenantName())
	opts.Target, opts.Exclude = f.Request.Options.Target, f.Request.Options.Exclude
	shown := f.Plan
	if opts.comment == nil {
		shown = f.shown(s)
	}
	return (&Proposal{Spec: s, Request: f.Request, Plan: shown, Saved: true, commit: f.Commit}).Show(c, &opts)
}

// OpenSaved reads a plan file and opens its record for writing. The plan is not recomputed.
func OpenSaved(
	ctx context.Context, c *cli.Context, path string, opts reconcile.Options, command string,
) (*Proposal, error) {
	f, err := readPlanFile(path)
	if err != nil {
		return nil, err
	}
	s, err := api.DecodeSpec(f.Request.Spec)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f.Fleet = cmp.Or(f.Fleet, s.Fleet)
	at := connect.NewLocation(c, f.Dir, command)
	at.Fleet, at.Simulate = s.Fleet, f.Simulate
	at.SetStack(s)
	if f.Served {
		at.Server = connect.ServerOfPlan(c, f.Cluster)
		if at.Server == nil {
			return nil, f.noServerError(path)
		}
	} else {
		at.Dir, err = f.findDir(ctx, path)
		if err != nil {
			return nil, err
		} else {
			c.PlanDir, c.PlanSimulated = at.Dir, at.Simulate
		}
	}
	p := &Proposal{Spec: s, Request: f.Request, Plan: f.Plan, Location: at, Saved: true, commit: f.Commit}
	p.Logins, p.Checkout = f.Logins, &specdir.Checkout{Dir: at.Dir, Provenance: f.Provenance.OrNone()}
	p.Checkout.Commit, p.Standing = f.Commit, specdir.Standing{Unsure: f.Unsure, Defaulted: f.Defaulted}
	p.Folder, err = lang.RestoreOutputs(ctx, at.Dir, s, f.Outputs)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if f.Simulate {
		p.Location.SimulateHosts(s)
	}
	if err := p.checkImagesExist(path); err != nil {
		return nil, err
	}
	p.Session, err = connect.OpenWriter(ctx, p.Location, cluster.Options{Fleet: s.Fleet, ID: f.Cluster},
		opts)
	if err != nil {
		return nil, err
	}
	if id := p.Session.Peer; id.Cluster != f.Cluster {
		_ = p.Session.Close()
		return nil, fmt.Errorf("%s was made for another record (cluster %s, this one is %s of fleet %q); plan again",
			path, f.Cluster, id.Cluster, id.Fleet)
	}
	return p, nil
}
