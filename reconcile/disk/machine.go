package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/qcow2"
	"github.com/novaplan/novaplan/reconcile/disk/foreign"
	"github.com/novaplan/novaplan/spec"
)

// IsMachineFile reports whether a file is named like an OVA, an OVF or a VMX file.
func IsMachineFile(name string) bool { return IsVMX(name) || new(imageOfFile(name)).IsAppliance() }

// IsVMX reports whether a file is named like VMware's file of a machine's settings.
func IsVMX(name string) bool {
	return slices.Contains([]string{".vmx", ".vmtx"}, strings.ToLower(filepath.Ext(name)))
}

// IsDiskFile reports whether a file is named like a disk.
func IsDiskFile(name string) bool {
	format := imageOfFile(name).Format
	return format != "" && format != spec.FormatISO && !IsMachineFile(name) ||
		strings.EqualFold(filepath.Ext(name), ".img")
}

func imageOfFile(file string) spec.Image {
	image := spec.Image{Location: file}
	image.Format, image.Compression = spec.FormatOfName(file)
	return image
}

// ReadMachine reads an OVA, an OVF, a VMX file or a bare disk at an absolute path, and checks the disks' headers. It
// returns either a machine with at least one disk, all of known capacity, or every reason why it makes no instance.
// The disks of a VMX file are named by their paths from its folder.
func ReadMachine(file string) (a *foreign.Appliance, problems []string) {
	switch info, err := os.Stat(file); {
	case err != nil:
		return nil, []string{errors.Unwrap(err).Error()}
	case !info.Mode().IsRegular():
		return nil, []string{"it is no regular file"}
	case IsVMX(file):
		a, problems = readVMX(file)
	case IsDiskFile(file):
		a, problems = readBareDisk(file)
	default:
		a, problems = readExport(file)
	}
	if a != nil {
		problems = append(problems, a.Refusals...)
	}
	if len(problems) == 0 && (len(a.Disks) == 0 || a.Disks[0].Name == "") {
		problems = []string{"the machine has no disk with content"}
	}
	if len(problems) > 0 {
		return nil, problems
	}
	return a, nil
}

// readExport is ReadMachine for an OVA or an OVF.
func readExport(file string) (a *foreign.Appliance, problems []string) {
	image := imageOfFile(file)
	if _, err := InspectLocal(image); err != nil {
		return nil, append(missingDisks(image), withoutKind(err))
	}
	origin := LocalOrigin(image)
	if origin.Appliance == nil {
		return nil, []string{"its description can't be read while it is compressed: unpack it"}
	}
	a = origin.Appliance.Attached()
	for _, d := range a.Disks {
		if d.Capacity == 0 {
			problems = append(problems, fmt.Sprintf("the size of disk %d is not stated: "+
				"write its bytes as ovf:capacity into the OVF", d.Number))
		}
	}
	return a, append(problems, describeNewer(origin.Newer)...)
}

// withoutKind returns the text of an error without the words of its sentinel, which speak of an image.
func withoutKind(err error) string {
	return strings.TrimPrefix(strings.TrimPrefix(err.Error(), ErrFormat.Error()+": "), ErrImage.Error()+": ")
}

// readBareDisk is ReadMachine for a disk.
func readBareDisk(file string) (a *foreign.Appliance, problems []string) {
	image := imageOfFile(file)
	if image.Format == "" { // An .img is either.
		image.Format = "raw"
		withFile(file, func(_ *os.File, r *io.SectionReader) {
			if head, err := readHead(r); err == nil && recognise(head).kind == "qcow2" {
				image.Format = "qcow2"
			}
		})
	}
	capacity, err := InspectLocal(image)
	if err == nil && image.IsCompressed() {
		capacity, err = packedCapacity(image)
	}
	if err != nil {
		return nil, []string{withoutKind(err)}
	}
	d := foreign.Disk{Name: filepath.Base(file), Format: image.Format, Capacity: capacity}
	return foreign.BareDisk(d), append(describeNewer(LocalOrigin(image).Newer), signsOfLife(file, []foreign.Disk{d})...)
}

// packedCapacity returns the size of a compressed disk in bytes. A raw one has to be read to its end.
func packedCapacity(image spec.Image) (int64, error) {
	if image.Format != "raw" && image.Format != "qcow2" {
		return 0, errors.New("its size can't be read while it is compressed: unpack it")
	}
	f, err := os.Open(image.Location)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	r, err := foreign.Decompress(f, image.Compression)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	if image.Format == "raw" {
		return io.Copy(io.Discard, io.LimitReader(r, foreign.MaxVirtual+1))
	}
	head, err := io.ReadAll(io.LimitReader(r, qcow2.HeaderBytes))
	if err != nil {
		return 0, err
	}
	h, err := qcow2.Parse(head)
	return int64(min(h.Size, foreign.MaxVirtual+1)), err
}

// missingDisks names the disks of an OVF that aren't with it, except for the first, at which its check has stopped.
func missingDisks(image spec.Image) (problems []string) {
	if image.Format != spec.FormatOVF {
		return nil
	}
	description, _ := readDescription(image.Location) // The check reports these errors.
	a, err := foreign.ParseOVF(description)
	if err != nil {
		return nil
	}
	folder := &appliance{files: map[string]*os.File{}}
	defer folder.close()
	folder.folder, err = os.OpenRoot(filepath.Dir(image.Location))
	for i := 0; err == nil && i < len(a.Disks); i++ {
		one := foreign.Appliance{Disks: a.Disks[i : i+1]}
		if err := one.Locate(folder.openFile, nil); err != nil {
			problems = append(problems, err.Error())
		}
	}
	return problems[min(1, len(problems)):]
}

// readDescription reads one byte more of a file than a description may have.
func readDescription(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, foreign.MaxDescription+1))
}

func describeNewer(newer []string) []string {
	if len(newer) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%.80q is a snapshot, and what it holds would be lost: delete the machine's "+
		"snapshots and copy it again, or move the file away if the older state is meant", newer[0])}
}

// readVMX is ReadMachine for a VMX file. No name or link leads out of its folder.
func readVMX(file string) (a *foreign.Appliance, problems []string) {
	description, err := readDescription(file)
	if err == nil {
		a, err = foreign.ParseVMX(description)
	}
	if err != nil {
		return nil, []string{err.Error()}
	}
	folder, err := os.OpenRoot(filepath.Dir(file))
	if err != nil {
		return nil, []string{err.Error()}
	}
	defer folder.Close()
	var disks []foreign.Disk
	for n, d := range a.Disks {
		stated := d.Name
		d.Name = nameInFolder(stated)
		at := filepath.Join(folder.Name(), d.Name)
		switch _, err := folder.Stat(d.Name); {
		case slices.ContainsFunc(disks, func(other foreign.Disk) bool { return other.Name == d.Name }):
			problems = append(problems, fmt.Sprintf("two disks are called %.80q: put %.200q into a folder of its own "+
				"beside the VMX file, and write that path as %s.fileName", d.Name, stated, d.ID))
		case errors.Is(err, fs.ErrNotExist):
			problems = append(problems, fmt.Sprintf("the disk %.200q is missing: copy it to %.200q in the VMX file's "+
				"folder", stated, d.Name))
		case err != nil:
			problems = append(problems, fmt.Sprintf("%.80q can't be opened within the VMX file's folder: %v",
				d.Name, errors.Unwrap(err)))
		case !foreign.IsRawDevice(readDescriptor(at)):
			problems = append(problems, inspectDiskOfVMX(&d, at)...)
		case n == 0:
			problems = append(problems, fmt.Sprintf("it boots from the raw device %.80q: "+
				"clone that into a disk (vmkfstools -i)", d.Name))
		default:
			a.Notes = append(a.Notes, fmt.Sprintf("The disk %.80q is a raw device (RDM), and the guest doesn't get "+
				"it. To import its data, clone it into a disk with vmkfstools -i first.", d.Name))
			continue
		}
		disks = append(disks, d)
	}
	a.Disks = disks
	return a, append(problems, signsOfLife(file, disks)...)
}

// nameInFolder returns the path of a disk from the folder of its VMX file. A disk that was elsewhere, such as on
// another datastore, is expected beside that file.
func nameInFolder(stated string) string {
	name := path.Clean(strings.ReplaceAll(stated, `\`, "/"))
	if _, rest, found := strings.Cut(name, "] "); found && name[0] == '[' {
		return path.Base(rest)
	}
	if !fs.ValidPath(name) || strings.Contains(name, ":") {
		return path.Base(name)
	}
	return name
}

// inspectDiskOfVMX checks the file of a disk, and sets its capacity.
func inspectDiskOfVMX(d *foreign.Disk, file string) (problems []string) {
	image := spec.Image{Location: file, Format: d.Format}
	if image.IsAppliance() {
		return []string{fmt.Sprintf("%.80q is no disk", d.Name)}
	}
	capacity, err := InspectLocal(image)
	if err != nil {
		return []string{fmt.Sprintf("%.80q, which is %s.fileName: %v", d.Name, d.ID, withoutKind(err))}
	}
	d.Capacity = capacity
	return describeNewer(LocalOrigin(image).Newer)
}

// runSuffix matches what VMware adds to a machine's name in the files of its memory.
var runSuffix = lazy.Regexp(`-[0-9a-f]{8}$`)

// signsOfLife reports the files that VMware keeps beside a machine while that runs or is suspended.
func signsOfLife(file string, disks []foreign.Disk) (problems []string) {
	own := strings.ToLower(filepath.Base(file))
	stem := strings.TrimSuffix(own, filepath.Ext(own))
	entries, _ := os.ReadDir(filepath.Dir(file)) // The folder has just been opened.
	for _, e := range entries {
		name := strings.ToLower(e.Name())
		ending := filepath.Ext(name)
		of := strings.TrimSuffix(name, ending)
		isOwn := of == own || of == stem || runSuffix().ReplaceAllString(of, "") == stem ||
			slices.ContainsFunc(disks, func(d foreign.Disk) bool { return strings.EqualFold(d.Name, of) })
		switch {
		case isOwn && ending == ".vmss":
			problems = append(problems, fmt.Sprintf("%.80q says that the machine is suspended: "+
				"resume it, shut it down, and copy it again", e.Name()))
		case isOwn && (ending == ".lck" || ending == ".vswp"):
			problems = append(problems, fmt.Sprintf("%.80q says that the machine is in use: shut it down, "+
				"close it in VMware, and copy it again; or remove that file if a crash has left it", e.Name()))
		}
	}
	return problems
}
