package domainxml

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The namespace of the baseline in a domain's metadata, and its prefix.
const (
	BaselineNamespace = "https://novaplan.dev/xmlns/baseline/1"
	BaselinePrefix    = "npbase"
)

// maxBaseline limits what is unpacked from a domain's metadata, in bytes.
const maxBaseline = 1 << 20

// Baseline is what libvirt made of the definition that novaplan last gave it. It is kept in the domain's metadata, and
// whatever differs from it was edited by hand. A comparison with Encode's XML would have to imitate libvirt, and every
// earlier version of novaplan.
//
// A guest starts with the metadata of its persistent definition. From then on the two have a baseline each.
type Baseline struct {
	Facts facts `json:"facts,omitempty"`
	// Libvirt is the version that printed the facts. It is 0 after a migration, which rewrites the XML.
	Libvirt int `json:"libvirt,omitempty"`
	// Known has the paths of what was added by hand before a migration, and so is not of libvirt's making.
	Known []string `json:"known,omitempty"`
	// Pending stands in for Facts until they are read back. It has the edits that are still to be made again.
	Pending []hypervisor.HandEdit `json:"pending,omitempty"`
	// Until has the facts that a running guest keeps from earlier definitions until its next start.
	Until facts `json:"until,omitempty"`
	// Undone has the edits of a running guest that were undone, by their paths.
	Undone map[string]string `json:"undone,omitempty"`
	// Lasting has the undone edits that a running guest was started with, and that nothing changes until its next start.
	Lasting []hypervisor.HandEdit `json:"lasting,omitempty"`
}

// XML returns the baseline as an element without a namespace, as DomainSetMetadata requires.
func (b Baseline) XML() string { return `<baseline packed="` + b.pack() + `"/>` }

func (b Baseline) pack() string {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // The level is valid, and a buffer doesn't fail.
	_ = json.NewEncoder(w).Encode(b)
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(packed.Bytes())
}

// PutIn returns a domain's XML with the baseline. The domain must have metadata.
func (b Baseline) PutIn(text string) (string, error) {
	root, err := parseDomain(text)
	if err != nil || !root.Has("metadata") {
		return text, err
	}
	element := `<` + BaselinePrefix + `:baseline xmlns:` + BaselinePrefix + `="` + BaselineNamespace +
		`" packed="` + b.pack() + `"/>`
	if old := findBaseline(root); old != nil {
		return root.Document(old.Replace(element)), nil
	}
	return root.Document(root.Child("metadata").Append(element)), nil
}

func findBaseline(root *xmlpatch.Element) *xmlpatch.Element {
	for _, e := range root.Child("metadata").Children() {
		if e.Space == BaselineNamespace {
			return e
		}
	}
	return nil
}

// baselineOf returns a domain's baseline, which is zero if it is missing or unreadable.
func baselineOf(root *xmlpatch.Element) (b Baseline) {
	packed := findBaseline(root).Attr("packed")
	if packed == "" {
		return b
	}
	r := flate.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(packed)))
	if json.NewDecoder(io.LimitReader(r, maxBaseline)).Decode(&b) != nil || b.Facts["/domain"] == "" {
		return Baseline{Pending: b.Pending}
	}
	return b
}

// Dump is a domain's XML as libvirt has printed it. The zero value has no addresses and no edits.
type Dump struct {
	root     *xmlpatch.Element
	isBuilt  bool
	baseline Baseline
}

// ParseDump parses a domain's XML. It returns the zero Dump if that is malformed.
func ParseDump(text string) Dump {
	root, _ := parseDomain(text)
	return dumpOf(root)
}

func dumpOf(root *xmlpatch.Element) Dump {
	d := Dump{root: root}
	if stamp := findStamp(root); stamp != nil && stamp.Attr("adopted") != "yes" {
		d.isBuilt, d.baseline = true, baselineOf(root)
	}
	return d
}

// IsBuilt reports whether novaplan has built the domain.
func (d Dump) IsBuilt() bool { return d.isBuilt }

// IsGuessed reports whether an earlier version of novaplan has defined the domain, so that only some edits are seen.
func (d Dump) IsGuessed() bool {
	return d.isBuilt && d.baseline.Facts == nil && len(d.baseline.Pending) == 0
}

// AsBaseline returns the baseline of a persistent definition that nobody has edited.
func (d Dump) AsBaseline(libvirt int) Baseline {
	if d.root == nil {
		return Baseline{}
	}
	return Baseline{Facts: outlineOf(d.root).facts, Libvirt: libvirt}
}

// LiveBaseline returns the baseline of a running guest whose persistent definition has just become next. With undo,
// its edits count as undone, as do saved, those of its former definition. It returns false if the guest has no baseline.
func (d Dump) LiveBaseline(next Baseline, undo bool, saved ...hypervisor.HandEdit) (Baseline, bool) {
	if d.baseline.Facts == nil || d.root.Attr("id") == "" {
		return Baseline{}, false
	}
	o := liveOutlineOf(d.root)
	allowed, wanted := d.allowedLive(o, next.Facts), liveFacts(next.Facts)
	next.Until, next.Undone, next.Lasting = facts{}, d.baseline.Undone, d.baseline.Lasting
	for _, at := range differences(wanted, o.facts) {
		if allowed[at] == o.facts[at] {
			next.Until[at] = o.facts[at]
		}
	}
	if undo {
		next.Lasting = d.findLasting(next.Facts, saved)
		d.baseline, next.Undone = next, map[string]string{}
		for _, e := range o.editsSince(d.allowedLive(o, nil), nil) {
			next.Undone[e.Path] = e.Found
		}
	}
	return next, true
}

// findLasting returns Baseline.Lasting with those of saved that the running guest has, and can't lose while it runs.
func (d Dump) findLasting(next facts, saved []hypervisor.HandEdit) []hypervisor.HandEdit {
	all, has := slices.Clip(d.baseline.Lasting), outlineOf(d.root).facts
	for _, e := range saved {
		isThere := (has[e.Path] == "") == (e.Found == "")
		if isAttribute(e.Path) {
			isThere = describeFact(e.Path, has[e.Path]) == e.Found
		}
		isListed := slices.ContainsFunc(all, func(other hypervisor.HandEdit) bool { return other.Path == e.Path })
		if isThere && !isListed && !changesLive(e.Path) && has[e.Path] != next[e.Path] {
			all = append(all, e)
		}
	}
	return all
}

// FollowChange returns after, a domain's XML that novaplan has changed, with the same change in its baseline. moves
// says that the domain goes to another host.
func FollowChange(before, after string, moves bool) (string, error) {
	was, now := ParseDump(before), ParseDump(after)
	b := was.baseline
	if b.Facts == nil || now.root == nil {
		return after, nil
	}
	old, changed := outlineOf(was.root).facts, outlineOf(now.root).facts
	for _, at := range differences(old, changed) {
		b.Facts.set(at, changed[at])
		delete(b.Until, at)
	}
	if moves {
		b.Libvirt = 0
	}
	return b.PutIn(after)
}

// NoteAdditions returns a persistent definition that is about to migrate, with what was added by hand in its baseline.
func NoteAdditions(text string, libvirt int) (string, error) {
	d := ParseDump(text)
	var known []string
	for _, e := range d.Edits(libvirt) {
		if e.Wanted == "" {
			known = append(known, e.Path)
		}
	}
	if d.baseline.Facts == nil || slices.Equal(known, d.baseline.Known) {
		return text, nil
	}
	d.baseline.Known = known
	return d.baseline.PutIn(text)
}

// set gives a fact a value, or removes it if that is "".
func (f facts) set(at, value string) {
	if value == "" {
		delete(f, at)
	} else {
		f[at] = value
	}
}

// allowedLive returns the facts that a running guest should have. Where it has one that an earlier definition or the
// next one gives it, that is the one.
func (d Dump) allowedLive(o outline, next facts) facts {
	const sharedCPUs = "/domain/vcpu/@cpuset"
	allowed := liveFacts(d.baseline.Facts)
	isConfined := d.baseline.Facts[sharedCPUs] != "" || next[sharedCPUs] != ""
	kept := maps.Clone(allowed)
	for _, at := range differences(allowed, o.facts) {
		until, waits := d.baseline.Until[at]
		if has := o.facts[at]; waits && until == has || next != nil && next[at] == has ||
			isConfined && isPin(at) || o.isOurs(at, allowed) {
			kept.set(at, has)
		}
	}
	return kept
}

// isPin reports whether ConfineDomain may have given a running guest a fact.
func isPin(at string) bool {
	shape := shapeOf(at)
	return shape == "cputune" || strings.HasPrefix(shape, "cputune/vcpupin") ||
		strings.HasPrefix(shape, "cputune/emulatorpin")
}
