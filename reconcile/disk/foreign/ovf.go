package foreign

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// Appliance is an exported machine, as its OVF or VMX file describes it; see DMTF's DSP0243.
type Appliance struct {
	Machine
	// Disks has the disks of all configurations. Specs and pools know them by their place, so the order must never
	// change. See [Appliance.Attached] for those that the machine has.
	Disks []Disk
	Media []string // the names of its ISOs

	drives []attachment // in their order; nil if the description doesn't say which disks are in drives
}

// Disk is a hard disk of an appliance.
type Disk struct {
	ID                  string
	Number              int    // its place in the description's Disks, from 1; only Attached sets it
	Name                string // of its file; "" if the disk is blank
	Format, Compression string
	Controller          string   // its kind, in words; "" if it isn't stated
	Capacity            int64    // in bytes; 0 if it isn't stated
	Parts               []Member // the file, or its chunks
	Checksum            Checksum // of the chunks together

	chunkSize, size int64
	pieces          []extent // of a split vmdk, one for each of Parts
	entry           *node    // of an OVF's DiskSection
	rank            []int64  // The disk with the least boots.
}

var errUnreadable = errors.New("the OVF can't be read")

// maxDisks is the most disks that an appliance may have.
const maxDisks = 256

// ParseOVF reads a description. The disks have no Parts yet; see [Appliance.Locate].
func ParseOVF(document []byte) (*Appliance, error) {
	root, err := parseXML(document)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	a, files := &Appliance{}, map[string]*node{}
	for _, f := range root.all("File") {
		files[f.attr("id")] = f
		if format, _ := spec.FormatOfName(f.attr("href")); format == spec.FormatISO {
			a.Media = append(a.Media, f.attr("href"))
		}
	}
	var declared []*node
	for _, section := range root.all("DiskSection") {
		if declared = append(declared, section.all("Disk")...); len(declared) > maxDisks {
			return nil, fmt.Errorf("the OVF has more than the limit of %d disks", maxDisks)
		}
	}
	hw := readHardware(root, root.all("Item", "StorageItem"))
	for _, n := range declared {
		d, err := readDisk(n, files)
		if err != nil {
			return nil, err
		}
		if d.Format == spec.FormatISO || hw.isMedium(n) {
			if !slices.Contains(a.Media, d.Name) {
				a.Media = append(a.Media, d.Name)
			}
			continue
		}
		d.rank = append([]int64{lastIf(d.Name == "")}, hw.rank(n, hw.driveOf(n))...) // A blank disk can't boot.
		d.Controller, d.entry = hw.controllerOf(n, hw.driveOf(n)), n
		a.Disks = append(a.Disks, d)
	}
	if machines := len(root.all("VirtualSystem")); machines > 1 && len(a.Disks) > 1 {
		return nil, fmt.Errorf("the OVF describes %d machines: export them one by one, "+
			"or take the file of each disk by itself", machines)
	}
	slices.SortStableFunc(a.Disks, func(x, y Disk) int { return slices.Compare(x.rank, y.rank) })
	if err := a.addUndeclaredDisks(root, files); err != nil {
		return nil, err
	}
	a.UEFI, a.SecureBoot = hw.uefi || hw.secureBoot, hw.secureBoot
	a.readMachine(root)
	return a, nil
}

// readDisk reads an entry of the DiskSection.
func readDisk(n *node, files map[string]*node) (Disk, error) {
	d := Disk{ID: n.attr("diskId"), Capacity: capacityOf(n)}
	if n.attr("parentRef") != "" {
		return d, hasParent("export the machine without its snapshots")
	}
	if n.attr("fileRef") == "" {
		return d, nil
	}
	f := files[n.attr("fileRef")]
	if f == nil {
		f = fileByHref(files, n.attr("fileRef")) // as oVirt refers to it
	}
	if f == nil || f.attr("href") == "" {
		return d, fmt.Errorf("the OVF names no file for the disk %.80q", d.ID)
	}
	d.Name, d.chunkSize, d.size = f.attr("href"), number(f.attr("chunkSize")), number(f.attr("size"))
	d.Format, d.Compression = spec.FormatOfName(d.Name)
	d.Format = cmp.Or(d.Format, formatOf(n))
	if n.attr("volume-format") == "COW" { // oVirt may state the size of the volume that it has exported.
		d.size = 0
	}
	if strings.EqualFold(f.attr("compression"), "gzip") {
		d.Compression = "gz"
	}
	return d, nil
}

func fileByHref(files map[string]*node, href string) *node {
	for _, f := range files {
		if f.attr("href") == href {
			return f
		}
	}
	return nil
}

// formatOf returns the format that a disk's entry states, or "". oVirt's ovf:format is VMware's whatever the file is.
func formatOf(n *node) string {
	if format := map[string]string{"COW": "qcow2", "RAW": "raw"}[n.attr("volume-format")]; format != "" {
		return format
	}
	uri := strings.ToLower(n.attr("format"))
	for _, known := range [][2]string{
		{"qcow", "qcow2"}, {"vmdk", "vmdk"}, {"vhdx", "vhdx"}, {"vhd", "vhd"}, {"bb676673", "vhd"}, {"vdi", "vdi"},
		{"ecma-119", spec.FormatISO}, {"raw", "raw"},
	} {
		if strings.Contains(uri, known[0]) {
			return known[1]
		}
	}
	return ""
}

var unitPattern = lazy.Regexp(`^byte\s*\*\s*(2|10)\s*\^\s*(\d{1,2})$`)

// capacityOf returns the size of a disk in bytes, or 0.
func capacityOf(n *node) int64 {
	unit := 1.0
	if m := unitPattern().FindStringSubmatch(n.attr("capacityAllocationUnits")); m != nil {
		unit = math.Pow(float64(number(m[1])), float64(number(m[2])))
	}
	if bytes := float64(number(n.attr("capacity"))) * unit; bytes <= MaxVirtual {
		return int64(bytes)
	}
	return 0
}

// number returns the value of a text that is a natural number, and otherwise 0.
func number(text string) int64 {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return n
	}
	return 0
}

// Find returns the index of a disk, given its number from 1, the name of its file, or its ID. "" is the first.
func (a *Appliance) Find(which string) (int, error) {
	n := number(cmp.Or(which, "1"))
	if n >= 1 && n <= int64(len(a.Disks)) {
		return int(n - 1), nil
	}
	var choices []string
	for i, d := range a.Disks {
		if which == d.Name || which == d.ID || d.Name != "" && which == path.Base(d.Name) {
			return i, nil
		}
		choices = append(choices, fmt.Sprintf("%d (%.80s)", i+1, d.label()))
	}
	return 0, fmt.Errorf("it has no disk %q, only %s", which, strings.Join(choices, ", "))
}
