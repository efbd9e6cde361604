package images

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/estimate"
	"github.com/novaplan/novaplan/planner/internal/fleet"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// location identifies a copy of an image, in a shared pool or in a local pool of one host.
type location struct {
	content string // see keyOf
	host    int    // the host's ordinal, or -1 for a shared pool
	path    string
}

// keyOf returns an image's key in pools. Its address stands in for a digest that isn't known.
func keyOf(given *input.Given, image spec.Address) string {
	return spec.CacheKey(image, given.ImageContent(image))
}

func locationOf(content string, host int, pool state.Pool) location {
	if pool = pool.ImagePool(); pool.Shared {
		host = -1
	}
	return location{content, host, pool.Dir()}
}

// ShowUploads adds a line for each image that the planned jobs must first copy to a pool. The line has no operation of
// its own, because the upload is a step of those jobs.
func ShowUploads(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) {
	wanted := neededCopies(given, hosts, out)
	if len(wanted) == 0 {
		return
	}
	dropExistingCopies(given, hosts, out, wanted)
	totals := map[spec.Address]*upload{}
	for loc, image := range wanted {
		u := totals[image]
		if u == nil {
			u = &upload{}
			totals[image] = u
		}
		u.add(loc)
	}
	for i := range given.Spec.Images {
		image := &given.Spec.Images[i]
		if u := totals[image.Address]; u != nil {
			ch := u.change(image, given.Observed.Images[image.Address].Bytes)
			ch.Details[0] += " on first use"
			out.AddChange(ch)
		}
	}
}

// neededCopies returns the locations at which new jobs need an image. Of several images with the same content, it names
// the first.
func neededCopies(given *input.Given, hosts *fleet.Hosts, out *draft.Draft) map[location]spec.Address {
	wanted := map[location]spec.Address{}
	want := func(image spec.Address, host int, pool state.Pool) {
		loc := locationOf(keyOf(given, image), host, pool)
		if first, ok := wanted[loc]; !ok || image < first {
			wanted[loc] = image
		}
	}
	for _, j := range out.Jobs {
		if j.Approved || j.Dropped {
			continue
		}
		setup, at, pool := mediaOf(given, hosts, j)
		for _, d := range setup.OrNone().Drives {
			if !d.IsEmpty() {
				want(d.Medium.Image, at, pool)
			}
		}
		if j.Op.Kind == state.Restore { // Its root disk needs no image.
			continue
		}
		switch j.Op.Action {
		case state.RebuildOrRestore:
			want(j.Op.Build.Image, hosts.Ordinal(j.Op.From), j.Op.Build.Pool)
		case state.Rescue:
			if at := hosts.Ordinal(j.Op.From); at >= 0 || j.Op.Build.Pool.Shared {
				want(j.Op.Build.Rescue, at, j.Op.Build.Pool)
			}
		case state.Create:
			if j.Op.Kind.Returns() { // It comes back on existing disks.
				continue
			}
			want(j.Op.Build.Image, j.To, j.Op.Build.Pool)
		case state.Migrate:
			in, ok := given.State.Instances.Get(string(j.Op.Instance))
			if ok && !in.Pool.Shared && in.Pool.Traits().Overlays && j.Op.Kind != state.RestoreElsewhere &&
				!j.Op.Reverts {
				want(in.Image, j.To, in.Pool)
			}
		}
	}
	return wanted
}

// mediaOf returns the setup, if any, whose media a job needs, and the host and pool where it needs them.
func mediaOf(given *input.Given, hosts *fleet.Hosts, j *draft.Job) (*state.Setup, int, state.Pool) {
	switch j.Op.Action {
	case state.Create:
		return j.Op.Build.Setup, j.To, j.Op.Build.Pool
	case state.Redefine, state.Migrate:
		in, ok := given.State.Instances.Get(string(j.Op.Instance))
		if ok && j.Op.Action == state.Redefine {
			return j.Op.Setup, hosts.Ordinal(in.Host), in.Pool
		}
		if ok {
			return in.Setup, j.To, in.Pool
		}
	}
	return nil, -1, state.Pool{}
}

// dropExistingCopies removes the locations that need no upload: the image was observed there, an instance was built
// from it there, or another job brings it.
func dropExistingCopies(given *input.Given, hosts *fleet.Hosts, out *draft.Draft, wanted map[location]spec.Address) {
	for _, loc := range observedCopies(given, hosts) {
		delete(wanted, loc)
	}
	for _, in := range given.State.Instances.All() {
		if h := hosts.Get(in.Host); h != nil && in.Phase != state.Building && in.ImageDigest != "" &&
			in.Pool.Traits().Clones {
			delete(wanted, locationOf(spec.CacheKey(in.Image, in.ImageDigest), h.Ordinal, in.Pool))
		}
	}
	for loc := range precachedCopies(given, hosts, out) {
		delete(wanted, loc)
	}
	for _, j := range out.Jobs {
		if j.Approved && j.To >= 0 && j.Op.Action == state.Create && j.Op.Build != nil {
			delete(wanted, locationOf(keyOf(given, j.Op.Build.Image), j.To, j.Op.Build.Pool))
		}
	}
}

// observedCopies returns the locations at which an image was observed.
func observedCopies(given *input.Given, hosts *fleet.Hosts) []location {
	var present []location
	for _, h := range hosts.All {
		if !h.Reachable {
			continue
		}
		for _, cached := range h.Observed.Images {
			pool := state.Pool{Path: cached.Pool, Shared: given.SharedPools[cached.Pool]}
			present = append(present, locationOf("sha256:"+cached.Digest, h.Ordinal, pool))
		}
	}
	return present
}

// upload counts the destinations of one image.
type upload struct {
	copies int          // in local and shared pools together
	hosts  map[int]bool // the hosts that get a local copy
	shared int
}

func (u *upload) add(loc location) {
	u.copies++
	if loc.host < 0 {
		u.shared++
		return
	}
	if u.hosts == nil {
		u.hosts = map[int]bool{}
	}
	u.hosts[loc.host] = true
}

// change returns the line of the plan. size is the image's size in bytes, or 0 if it is unknown.
func (u *upload) change(image *spec.Image, size int64) *plan.Change {
	total := size * int64(u.copies)
	summary := u.describeDestinations()
	if size > 0 {
		summary = phrase.RoughBytes(size) + " " + summary
	}
	details := []string{summary}
	if s := estimate.UploadSeconds(total); s >= 0.5 {
		details = append(details, "about "+phrase.Seconds(s))
	}
	return &plan.Change{
		Address: image.Address, Name: image.Name, Action: plan.ActUpload, Details: details, Bytes: total,
		Reason: state.Reason{Code: plan.ReasonFirstUse,
			Message: "instances are placed where the image isn't cached yet"},
	}
}

// describeDestinations returns a phrase such as "to 3 hosts and a shared pool".
func (u *upload) describeDestinations() string {
	var parts []string
	if len(u.hosts) > 0 {
		parts = append(parts, phrase.Count(len(u.hosts), "host", "hosts"))
	}
	switch {
	case u.shared == 1 && len(u.hosts) == 0:
		parts = append(parts, "the shared pool")
	case u.shared == 1:
		parts = append(parts, "a shared pool")
	case u.shared > 1:
		parts = append(parts, fmt.Sprintf("%d shared pools", u.shared))
	}
	return "to " + strings.Join(parts, " and ")
}
