package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/timed"
	"github.com/novaplan/novaplan/spec"
)

// Any member may come to lead, so each must reach what a leader needs. The leader asks them (members.go), and this file
// is their side. The question carries the blocks, since they need not be in force yet.

// target is one thing that a leader must reach.
type target struct {
	Host   *spec.Host   `json:"host,omitempty"`
	Fence  *spec.Fence  `json:"fence,omitempty"` // of Host
	Device string       `json:"device,omitempty"`
	Backup spec.Address `json:"backup,omitempty"` // something that is backed up to Folder
	Folder string       `json:"folder,omitempty"`
	Bucket *spec.Bucket `json:"bucket,omitempty"`
}

// finding is what one member says of a target. It is empty if all is well.
type finding struct {
	Problem string `json:"problem,omitempty"`
	NoAgent bool   `json:"no_agent,omitempty"`
}

type reachQuestion struct {
	Reach []target `json:"reach"`
}

// reachAnswer has a finding for each target.
type reachAnswer struct {
	Findings []finding `json:"findings"`
}

// maxProblem keeps an answer within a message between members, in bytes.
const maxProblem = 400

// IsQuestion reports whether a question of the leader is for Answer.
func IsQuestion(question []byte) bool { return strings.HasPrefix(string(question), `{"reach":`) }

// Answer tries the targets of a leader's question from this machine. It changes nothing, and switches nothing. The
// request needs no Spec and no observation.
func Answer(ctx context.Context, hosts Hosts, req Request, question []byte) []byte {
	var q reachQuestion
	if json.Unmarshal(question, &q) != nil {
		return nil
	}
	c, found := &checker{Request: req, hosts: hosts}, make([]finding, len(q.Reach))
	loop.Parallel(len(found), c.Parallel, func(i int) {
		if err := c.try(ctx, q.Reach[i]); err != nil {
			found[i] = finding{shortenProblem(err.Error()), errors.Is(err, hypervisor.ErrNoAgent)}
		}
	})
	answer, _ := json.Marshal(reachAnswer{found}) // It has only strings and bools.
	return answer
}

func shortenProblem(text string) string {
	return cmp.Or(phrase.Truncate(text, maxProblem), "it fails")
}

func (c *checker) try(ctx context.Context, t target) error {
	switch {
	case t.Host != nil && t.Fence != nil:
		return c.Devices.ReadPower(ctx, t.Host, state.FenceDevice{Fence: *t.Fence})
	case t.Host != nil:
		h, err := c.hosts.Connect(ctx, t.Host)
		if err == nil {
			_, err = timed.Wrap(h, timed.Limits{Call: c.Timeout}).GetClaim(ctx)
		}
		if err == nil || errors.Is(err, hypervisor.ErrNotFound) {
			return nil
		}
		return errors.New(hypervisor.UnreachableReason(err))
	case t.Bucket != nil:
		ctx, cancel := context.WithTimeout(ctx, 4*c.Timeout)
		defer cancel()
		_, err := c.ProbeBucket(ctx, t.Bucket)
		return err
	}
	subject := &spec.Instance{Address: t.Backup, Backup: &spec.Backup{Folder: t.Folder}}
	if fault := c.CheckFolder(ctx, subject); fault != "" {
		return errors.New(fault)
	}
	return nil
}

// targetGroup is the targets of one kind.
type targetGroup struct {
	name string
	// inTurn keeps members from trying them at the same time. Many fence devices allow only one session.
	inTurn  bool
	targets []target
}

func (c *checker) listTargets() []targetGroup {
	hosts := targetGroup{name: "hosts"}
	devices := targetGroup{name: "fence devices", inTurn: true}
	folders := targetGroup{name: "backup folders"}
	buckets := targetGroup{name: "buckets", inTurn: true}
	for i := range c.Spec.Hosts {
		h := &c.Spec.Hosts[i]
		if c.isOffForService(h) {
			continue
		}
		hosts.targets = append(hosts.targets, target{Host: h})
		for _, d := range c.State.FenceDevices(h) {
			if !d.IsLease() && c.Devices != nil { // A lease is read through the hosts.
				devices.targets = append(devices.targets, target{Host: h, Fence: &d.Fence, Device: d.Name})
			}
		}
	}
	listed := map[string]bool{}
	for in := range c.Spec.BackupSubjects {
		folder, tenant := in.Backup.Folder, in.Address.Tenant()
		if folder == "" || spec.CheckBackupFolder(folder, tenant) != nil || listed[tenant+" "+folder] {
			continue
		}
		listed[tenant+" "+folder] = true
		folders.targets = append(folders.targets, target{Backup: in.Address, Folder: folder})
	}
	for i := range c.Spec.Buckets {
		buckets.targets = append(buckets.targets, target{Bucket: &c.Spec.Buckets[i]})
	}
	return []targetGroup{hosts, devices, folders, buckets}
}

// describe returns the subject and the name of a target's check, and the mend for the members that don't reach it.
func (t target) describe(members string, f finding) (subject spec.Address, name, fix string) {
	switch {
	case f.NoAgent:
		return t.Host.Address, "fence device", strings.Replace(installAgents, "every controller", members, 1)
	case t.Fence != nil:
		return t.Host.Address, "fence device", fmt.Sprintf("give %s a route to the device, and allow its address "+
			"there; all servers also need the same secrets_key", members)
	case t.Host != nil:
		return t.Host.Address, "reachable", fmt.Sprintf("give the server's user on %s a route, a key and the host's "+
			"entry in known_hosts, until this works there:\nvirsh -c %s version", members, advise.Quote(t.Host.URI))
	case t.Bucket != nil:
		return "controller", string(t.Bucket.Address), fmt.Sprintf("give %s a route to the endpoint, and the "+
			"same secrets_key as the other servers", members)
	}
	return "controller", "backup folder", fmt.Sprintf("on %s, mount the storage that all servers share, name it "+
		"as backup_dir in server.hcl,\nand let the server's user read and write it "+
		"(ReadWritePaths in its systemd unit)", members)
}
