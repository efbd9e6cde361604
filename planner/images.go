package planner

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// imagePlace is where an image is kept: a pool of one host, or a pool that hosts share.
type imagePlace struct {
	content string // its digest, or the address of an image whose content isn't known
	host    int    // ordinal; -1: shared
	path    string
}

func placeOf(content string, host int, pool state.Pool) imagePlace {
	if pool.Shared {
		host = -1
	}
	return imagePlace{content, host, pool.Dir()}
}

// uploads adds a line for each image that what comes to a host has to bring there first. It has no
// operation of its own: the steps of the creates and migrations do it.
func (c *computation) uploads() {
	wanted := c.imagesToBring()
	if len(wanted) == 0 {
		return
	}
	for _, place := range c.imagesThere() {
		delete(wanted, place)
	}
	totals := map[spec.Address]*upload{}
	for place, image := range wanted {
		u := totals[image]
		if u == nil {
			u = &upload{}
			totals[image] = u
		}
		u.add(place)
	}
	for i := range c.spec.Images {
		image := &c.spec.Images[i]
		if u := totals[image.Address]; u != nil {
			ch := u.change(image, c.obs.Images[image.Address].Bytes)
			ch.Details[0] += " on first use"
			c.changes = append(c.changes, ch)
		}
	}
}

// imagesToBring are the places that new operations want an image at. Of several images with one content the first is
// named.
func (c *computation) imagesToBring() map[imagePlace]spec.Address {
	wanted := map[imagePlace]spec.Address{}
	want := func(image spec.Address, host int, pool state.Pool) {
		place := placeOf(c.contentOf(image), host, pool)
		if first, ok := wanted[place]; !ok || image < first {
			wanted[place] = image
		}
	}
	for _, j := range c.jobs {
		if j.existing || j.dropped {
			continue
		}
		switch j.op.Action {
		case state.Rebuild:
			want(j.op.Build.Image, c.ordinal(j.op.From), j.op.Build.Pool)
		case state.Rescue:
			if at := c.ordinal(j.op.From); at >= 0 || j.op.Build.Pool.Shared {
				want(j.op.Build.Rescue, at, j.op.Build.Pool)
			}
		case state.Create:
			if j.op.Kind.Returns() { // its disk has what it needs
				continue
			}
			want(j.op.Build.Image, j.to, j.op.Build.Pool)
		case state.Migrate:
			in, ok := c.st.Instances.Get(string(j.op.Instance))
			if ok && !in.Pool.Shared {
				want(in.Image, j.to, in.Pool)
			}
		}
	}
	return wanted
}

// imagesThere are the places that have an image already: it was seen there, or the record tells that an instance was
// built from it there. What is being built, or on its way, brings its own.
func (c *computation) imagesThere() []imagePlace {
	there := c.imagesSeen()
	for _, in := range c.st.Instances.All() {
		if h := c.hostAt[in.Host]; h != nil && in.Phase != state.Building && in.ImageDigest != "" {
			there = append(there, placeOf(in.ImageDigest, h.ordinal, in.Pool))
		}
	}
	for place := range c.precached() {
		there = append(there, place)
	}
	for _, j := range c.jobs {
		if j.existing && j.to >= 0 && j.op.Action == state.Create && j.op.Build != nil {
			there = append(there, placeOf(c.contentOf(j.op.Build.Image), j.to, j.op.Build.Pool))
		}
	}
	return there
}

// seenDigits is how many hex digits of an image's SHA-256 the name of its file has.
const seenDigits = 12

// imagesSeen are the places where a look has found an image whose content is known.
func (c *computation) imagesSeen() []imagePlace {
	digests := map[string]string{} // by their first digits, as many as names of files have
	for i := range c.spec.Images {
		content := c.contentOf(c.spec.Images[i].Address)
		if digits, known := strings.CutPrefix(content, "sha256:"); known {
			digests[digits[:min(len(digits), seenDigits)]] = content
		}
	}
	var there []imagePlace
	for _, h := range c.hosts {
		if !h.reachable {
			continue
		}
		for _, cached := range h.seen.Images {
			if content := digests[cached.Digest[:min(len(cached.Digest), seenDigits)]]; content != "" {
				there = append(there,
					placeOf(content, h.ordinal, state.Pool{Path: cached.Pool, Shared: c.shared[cached.Pool]}))
			}
		}
	}
	return there
}

// contentOf returns the SHA-256 of an image: as the spec has it, or as it was found when an instance was built from it.
// Its address stands for one of which neither is known.
func (c *computation) contentOf(address spec.Address) string {
	if c.contents == nil {
		c.contents = map[spec.Address]string{}
		for _, in := range c.st.Instances.All() {
			if image := c.index.Images[in.Image]; image != nil && in.ImageDigest != "" &&
				c.st.Compare(in, image) == state.SameImage {
				c.contents[in.Image] = in.ImageDigest
			}
		}
	}
	if image := c.index.Images[address]; image != nil && image.Content() != "" {
		return image.Content()
	}
	return cmp.Or(c.contents[address], string(address))
}

// upload counts the places that an image is brought to.
type upload struct {
	places int          // pools of hosts, and shared ones
	hosts  map[int]bool // that get it into a pool of their own
	shared int
}

// add counts one more place.
func (u *upload) add(place imagePlace) {
	u.places++
	if place.host < 0 {
		u.shared++
		return
	}
	if u.hosts == nil {
		u.hosts = map[int]bool{}
	}
	u.hosts[place.host] = true
}

// change is the line of the plan. The size of the image is in bytes, 0 when it isn't known.
func (u *upload) change(image *spec.Image, size int64) *Change {
	total := size * int64(u.places)
	what := u.to()
	if size > 0 {
		what = binarySize(size) + " " + what
	}
	details := []string{what}
	if s := uploadSeconds(total); s >= 0.5 {
		details = append(details, "about "+roughly(s))
	}
	return &Change{Address: image.Address, Name: image.Name, Action: ActUpload, Details: details, Bytes: total,
		Reason: state.Reason{Code: ReasonFirstUse, Message: "instances come to where the image isn't yet"}}
}

// to names the places: "to 3 hosts and a shared pool".
func (u *upload) to() string {
	var parts []string
	if len(u.hosts) > 0 {
		parts = append(parts, counted(len(u.hosts), "host", "hosts"))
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

// binarySize writes an amount of bytes with the figures that matter: "64 KiB", "422 MiB", "2.4 GiB".
func binarySize(n int64) string {
	value, unit := float64(max(n, 1024))/1024, 0
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	for value >= 1023.5 && unit < len(units)-1 {
		value /= 1024
		unit++
	}
	if value >= 9.95 {
		value = math.Round(value)
	}
	return strconv.FormatFloat(math.Round(value*10)/10, 'f', -1, 64) + " " + units[unit]
}

// roughly writes a time: "40 s", "3 min", "2.5 h".
func roughly(seconds float64) string {
	switch {
	case seconds < 100:
		return fmt.Sprintf("%.0f s", seconds)
	case seconds < 100*60:
		return fmt.Sprintf("%.0f min", seconds/60)
	}
	return fmt.Sprintf("%.1f h", seconds/3600)
}
