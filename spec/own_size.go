package spec

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
)

// An instance that writes vcpus, ram or disk itself refers to a flavor that the language derives for it. The address of
// that flavor follows from its content alone. It therefore never changes, instances of equal size share it, and no
// rename affects it. It leaves the spec with its last instance.

// derivedLabel matches the label of a derived flavor: its vCPUs, its memory, its disk if it has a size, and a digest of
// all else if it has more. The last group is that digest.
var derivedLabel = lazy.Regexp(`^\d+vcpu(?:\+\d+[MG]iB){1,2}(?:\+([0-9a-f]{12}))?$`)

// Derive returns f as a derived flavor of a stack, with a name such as "2vcpu+4GiB+20GiB". It isn't shared.
func (f Flavor) Derive(tenant string) Flavor {
	f.Name = fmt.Sprintf("%dvcpu+%s", f.VCPUs, f.RAM.Written())
	if f.Disk > 0 {
		f.Name += "+" + f.Disk.Written()
	}
	if digest := f.digestBesidesSize(); digest != "" {
		f.Name += "+" + digest
	}
	f.Address, f.Sharing = NewAddress("flavor", f.Name).In(tenant), Private
	return f
}

// Resized returns f with another size. A limit for growth that the size exceeds is dropped.
func (f Flavor) Resized(vcpus int, ram, disk MiB) Flavor {
	f.VCPUs, f.RAM, f.Disk = vcpus, ram, disk
	if f.MaxVCPUs < f.VCPUs {
		f.MaxVCPUs = 0
	}
	if f.MaxRAM < f.RAM {
		f.MaxRAM = 0
	}
	return f
}

// digestBesidesSize stands for what a flavor has besides vcpus, ram and disk. It is empty if that is nothing.
func (f *Flavor) digestBesidesSize() string {
	rest := *f
	rest.Address, rest.Name, rest.Source, rest.Sharing, rest.VCPUs, rest.RAM, rest.Disk = "", "", Source{}, "", 0, 0, 0
	if rest.Ephemeral+rest.Swap+rest.MaxRAM == 0 && rest.MaxVCPUs == 0 && len(rest.ExtraSpecs) == 0 {
		return ""
	}
	text, _ := json.Marshal(rest) // Numbers and strings can't fail.
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:6])
}

// Written returns a size as a spec writes it: "4GiB" or "512MiB".
func (m MiB) Written() string { return phrase.Exact(int64(m), "MiB", "GiB") }

// IsDerived reports whether a is the address of a flavor that stands for an instance's own size; see Flavor.Derive.
func (a Address) IsDerived() bool {
	label, isFlavor := strings.CutPrefix(string(a.Local()), `flavor["`)
	return isFlavor && derivedLabel().MatchString(strings.TrimSuffix(label, `"]`))
}

// IsOwnResize reports whether an instance that goes from one flavor to another only writes other vcpus, ram or disk. At
// least one of the flavors is then derived, and their names say nothing that the sizes don't.
func (x *Index) IsOwnResize(from, to Address) bool {
	digestOf := func(a Address) string {
		if a.IsDerived() { // It may have left the spec.
			return derivedLabel().FindStringSubmatch(a.Label())[1]
		}
		if f := x.Flavors[a]; f != nil {
			return f.digestBesidesSize()
		}
		return "unknown"
	}
	return (from.IsDerived() || to.IsDerived()) && digestOf(from) == digestOf(to)
}

// FlavorOfGuest returns the flavor that is recorded for a guest, or nil. A derived one leaves the spec when the
// instance's size is edited, although the resize may wait, fail or be ignored. The flavor of the instance's block then
// stands in, as if the old one had been edited, so that the guest keeps its extra specs.
func (x *Index) FlavorOfGuest(instance, recorded Address) *Flavor {
	if f := x.Flavors[recorded]; f != nil || !recorded.IsDerived() || x.Instances[instance] == nil {
		return f
	}
	return x.Flavors[x.Instances[instance].Flavor]
}
