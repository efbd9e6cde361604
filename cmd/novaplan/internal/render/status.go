package render

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/spec"
)

// Status writes the hosts with their usage, the instances, and all pending work.
func Status(w io.Writer, s *wire.Status, o Options) error {
	s = inOneLine(s)
	var b strings.Builder
	b.WriteString(statusHead(s, o))
	b.WriteString(attentionSection(s, o))
	b.WriteString(activitySection(s))
	b.WriteString(repositorySection(s) + folderSection(s))
	b.WriteString(overriddenSection(s))
	b.WriteString(pendingPlansSection(s, o))
	if len(s.Hosts) > 0 && !o.Confined {
		b.WriteByte('\n')
		b.WriteString(hostTable(s, o) + fencingSection(s, o))
	}
	b.WriteString(poolTable(s, o))
	if len(s.Instances) > 0 {
		b.WriteByte('\n')
		b.WriteString(instanceTable(s, o) + noAddressSection(s))
	}
	b.WriteString(usageTable(s, o))
	b.WriteString(volumeSection(s, o))
	b.WriteString(replicaSection(s, o))
	if len(s.Pending) > 0 {
		b.WriteByte('\n')
		b.WriteString(pendingTable(s, o))
	}
	b.WriteString(driftSection(s, o))
	b.WriteString(NextBackups(s.NextBackups))
	b.WriteString(backupProblemSection(s))
	b.WriteString(outdatedSection(s))
	b.WriteString(trashSection(s, o))
	_, err := io.WriteString(w, b.String())
	return err
}

// folderSection describes the problem of the watched folder, if any.
func folderSection(s *wire.Status) string {
	if s.Folder == nil || s.Folder.Problem == "" {
		return ""
	}
	kept := ""
	if s.Revision > 0 {
		kept = " The last good spec stays applied."
	}
	for _, line := range s.Folder.Detail {
		kept += "\n  " + line
	}
	problem := s.Folder.Problem
	if !strings.HasSuffix(problem, ".") && !strings.HasSuffix(problem, "?") {
		problem += "."
	}
	return fmt.Sprintf("What %s says is refused since %s: %s%s\n",
		s.Folder.Path, s.Folder.Since.Local().Format("2006-01-02 15:04"), problem, kept)
}

// overriddenSection lists the settings in a server's configuration that are not in force.
func overriddenSection(s *wire.Status) string {
	if len(s.Unheeded) == 0 {
		return ""
	}
	var differences []string
	for _, u := range s.Unheeded {
		differences = append(differences, fmt.Sprintf("%s %s instead of %s", u.Name, u.InForce, u.Configured))
	}
	return fmt.Sprintf("The fleet's settings differ from the server's configuration (novaplan operator settings "+
		"set): %s.\n", strings.Join(differences, ", "))
}

// pendingPlansSection lists the plans that await approval.
func pendingPlansSection(s *wire.Status, o Options) string {
	if len(s.Waiting) == 0 {
		return ""
	}
	t := o.ProseTable()
	t.Row("WAITS FOR APPROVAL", "SINCE", "PLAN", "WHY")
	for i := range s.Waiting {
		p := &s.Waiting[i]
		t.Row(advise.Command("approve %s", p.ID), p.At.Local().Format("01-02 15:04"), p.Summary, strings.Join(p.Why,
			"; "))
	}
	return "\n" + t.String()
}

func statusHead(s *wire.Status, o Options) string {
	p := o.Palette
	head := "Fleet " + p.Bold(cmp.Or(s.Fleet, "default"))
	if s.Mode == "sim" {
		head += " (simulated)"
	}
	if o.Stack != "" {
		head += ", stack " + p.Bold(o.Stack)
	}
	if s.Revision == 0 {
		return head + ": nothing was applied yet.\n"
	}
	if s.Owner == wire.OwnerAPI {
		return head + ", owned by API clients.\n"
	}
	head += fmt.Sprintf(", revision %d", s.Revision)
	if !s.AppliedAt.IsZero() {
		head += " of " + s.AppliedAt.Local().Format("2006-01-02 15:04")
	}
	if s.AppliedBy != "" {
		head += " by " + s.AppliedBy
	}
	return head + ".\n"
}

func hostTable(s *wire.Status, o Options) string {
	t := o.ProseTable()
	number := func(n int64) string { return fmt.Sprint(n) }
	t.Row("HOST", "ZONE", "STATE", "INSTANCES", "VCPUS", "MEMORY", "DISK", textIf(o.Wide, "URI"), "NOTE")
	for i := range s.Hosts {
		h := &s.Hosts[i]
		state := h.State
		if h.Mode != "active" && h.Mode != "" {
			state += ", " + h.Mode
		}
		if f := h.Fencing; f != nil && f.Stage != h.Mode {
			state += ", " + f.Stage
		}
		if h.Roll != "" {
			state += ", roll: " + h.Roll
		}
		if h.Disabled != nil {
			state += ", disabled"
		}
		t.Cells(
			Cell{Text: h.Name}, Cell{Text: h.Zone}, Cell{state, o.Palette.health(h.State == "up" && h.Fencing == nil)},
			Cell{Text: fmt.Sprint(h.Instances)},
			Cell{Text: withHardware(usageWithForeign(h.VCPUs, number, o), h.DedicatedCPUs, number, "dedicated")},
			Cell{Text: withHardware(usageWithForeign(h.Memory, MiB, o), h.HugePages, MiB, "in huge pages")},
			Cell{Text: usageText(localDisk(h), MiB)},
			Cell{Text: textIf(o.Wide, h.URI)}, Cell{Text: hostNote(h)},
		)
	}
	return t.String()
}

// hostNote returns a host's note: an unapplied mode, that it is unread, an unusable pool, its foreign guests, its
// error, or who has disabled it.
func hostNote(h *wire.Host) string {
	if h.Error == "" && h.Wanted != "" && h.Wanted != h.Mode {
		return fmt.Sprintf("mode = %q is not applied", h.Wanted)
	}
	if h.Unread {
		return strings.TrimPrefix(h.Error+"; no takeover has read it yet", "; ")
	}
	if len(h.PoolProblems) > 0 {
		return fmt.Sprintf("pool %s: %s", h.PoolProblems[0].Path, h.PoolProblems[0].Problem)
	}
	if n := len(h.OtherGuests); n > 0 {
		return fmt.Sprintf("not empty, %s of somebody else: %s", Count(n, "guest"), firstNames(h.OtherGuests))
	}
	if d := h.Disabled; d != nil {
		note := strings.TrimSuffix("disabled through the API by "+d.By+": "+d.Reason, ": ")
		return strings.TrimPrefix(h.Error+"; "+note, "; ")
	}
	return h.Error
}

// firstNames joins the first few names.
func firstNames(names []string) string {
	if len(names) <= maxPerCell {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:maxPerCell], ", ") + ", ..."
}

// usageText formats the usage and limit of a resource, with its overcommit ratio.
func usageText(u wire.Use, unit func(int64) string) string {
	if u.Total == 0 {
		return "-"
	}
	text := fmt.Sprintf("%s of %s", unit(u.Used+u.Foreign), unit(u.Limit))
	if u.Ratio != 1 {
		text += fmt.Sprintf(" (x%s)", ratio(u.Ratio))
	}
	return text
}

// usageWithForeign is like usageText, and in wide output adds the share of guests that novaplan does not manage.
func usageWithForeign(u wire.Use, unit func(int64) string, o Options) string {
	text := usageText(u, unit)
	if o.Wide && u.Total != 0 && u.Foreign > 0 {
		text += fmt.Sprintf(", %s not ours", unit(u.Foreign))
	}
	return text
}

// withHardware adds the use of dedicated CPUs or huge pages, if the host has any, to that of the ordinary resource.
func withHardware(ordinary string, u *wire.Use, unit func(int64) string, name string) string {
	if u == nil {
		return ordinary
	}
	return strings.TrimPrefix(ordinary+", ", "-, ") + usageText(*u, unit) + " " + name
}

// localDisk returns the use of a host's own pools.
func localDisk(h *wire.Host) wire.Use {
	if !slices.ContainsFunc(h.Pools, func(p wire.Pool) bool { return p.Shared }) {
		return h.Disk
	}
	u := wire.Use{Ratio: h.Disk.Ratio}
	for _, p := range h.DistinctPools() {
		if !p.Shared {
			u.Used, u.Total, u.Limit = u.Used+p.Promised+p.Other, u.Total+p.Size, u.Limit+p.Limit+p.Other
		}
	}
	return u
}

// poolTable lists each shared pool once, if possible as a host that can use it sees it. If wide, it also lists the
// pools of each host.
func poolTable(s *wire.Status, o Options) string {
	isCurrent := func(h *wire.Host, pool string) bool {
		return h.State != "unreachable" &&
			!slices.ContainsFunc(h.PoolProblems, func(p wire.PoolProblem) bool { return p.Path == pool })
	}
	hasCurrent := map[string]bool{}
	for i := range s.Hosts {
		for _, p := range s.Hosts[i].Pools {
			hasCurrent[p.Path] = hasCurrent[p.Path] || isCurrent(&s.Hosts[i], p.Path)
		}
	}
	t := o.Table()
	t.Row("POOL", "HOST", "SIZE", "PROMISED", "WRITTEN", "OTHER FILES", "FREE", "MAY BE PROMISED")
	shared, any := map[string]bool{}, false
	for i := range s.Hosts {
		for _, p := range s.Hosts[i].Pools {
			host := s.Hosts[i].Name
			if p.Shared {
				if shared[p.Path] || hasCurrent[p.Path] && !isCurrent(&s.Hosts[i], p.Path) {
					continue
				}
				host, shared[p.Path] = "all", true
			} else if !o.Wide {
				continue
			}
			any = true
			t.Row(p.Path, host, MiB(p.Size), MiB(p.Promised), MiB(p.Written), MiB(p.Other), MiB(p.Free), MiB(p.Limit))
		}
	}
	if !any {
		return ""
	}
	return "\n" + t.String()
}

func textIf(yes bool, s string) string {
	if yes {
		return s
	}
	return ""
}

func (p Palette) health(good bool) func(string) string {
	if good {
		return p.Good
	}
	return p.Warn
}

// instanceTable lists the guests. On a terminal, the identifiers of a wide table stand in a second one.
func instanceTable(s *wire.Status, o Options) string {
	isJoined, isSplit := o.Wide && !o.Terminal, o.Wide && o.Terminal
	t := o.ProseTable()
	t.Row("INSTANCE", "HOST", "STATE", "ADDRESS", textIf(o.Wide, "FLAVOR"), textIf(o.Wide, "SIZE"),
		textIf(isJoined, "MAC"), textIf(isJoined, "UUID"), textIf(isJoined, "DOMAIN"), "NAME", "NOTE")
	identities := o.Table()
	identities.Row("INSTANCE", "MAC", "UUID", "DOMAIN")
	name := nameColumn(s.Instances)
	for i := range s.Instances {
		in := &s.Instances[i]
		size := fmt.Sprintf("%d vcpu, %s, %s", in.VCPUs, MiB(in.MemoryMiB), MiB(in.DiskMiB))
		flavor := in.Flavor
		if spec.Address(flavor).IsDerived() {
			flavor = textIf(isJoined, "-") // awk counts the columns.
		}
		t.Cells(
			Cell{Text: in.Address}, Cell{Text: cmp.Or(in.HostName, "-")},
			Cell{in.State + textIf(in.Locked != "", ", locked"), o.Palette.health(isAsWanted(in))},
			Cell{Text: addressesText(in)},
			Cell{Text: textIf(o.Wide, flavor)}, Cell{Text: textIf(o.Wide, size)},
			Cell{Text: textIf(isJoined, macs(in))}, Cell{Text: textIf(isJoined, in.UUID)},
			Cell{Text: textIf(isJoined, in.Domain)},
			Cell{Text: name(in)}, Cell{Text: instanceNote(in)},
		)
		if in.UUID != "" {
			identities.Row(in.Address, macs(in), in.UUID, in.Domain)
		}
	}
	if isSplit && slices.ContainsFunc(s.Instances, func(in wire.Instance) bool { return in.UUID != "" }) {
		return t.String() + "\n" + identities.String()
	}
	return t.String()
}

func nameColumn(instances []wire.Instance) func(*wire.Instance) string {
	return GuestColumn(instances, func(in *wire.Instance) (string, string) { return in.Address, in.Name })
}

// addressesText lists an instance's assigned IP addresses, followed by others that its guest reports.
func addressesText(in *wire.Instance) string {
	var others []string
	for _, a := range in.GuestAddresses {
		if !slices.Contains(in.Addresses, a.IP) && !slices.Contains(others, a.IP) {
			others = append(others, a.IP)
		}
	}
	text := strings.Join(in.Addresses, " ")
	switch {
	case len(others) == 0:
		return text
	case len(others) > maxPerCell:
		others = append(others[:maxPerCell:maxPerCell], "...")
	}
	if text == "" {
		return strings.Join(others, " ")
	}
	return text + ", has " + strings.Join(others, " ")
}

// maxPerCell limits the names or addresses in one table cell.
const maxPerCell = 4

func macs(in *wire.Instance) string {
	var all []string
	for _, n := range in.NICs {
		all = append(all, n.MAC)
	}
	return strings.Join(all, " ")
}

// isAsWanted reports whether an instance is in the state that the spec wants.
func isAsWanted(in *wire.Instance) bool { return in.State == in.Wanted }

// lockText describes a lock, with its reason if the spec gives one.
func lockText(reason string) string {
	if reason == "locked = true" {
		return "locked"
	}
	return "locked: " + reason
}

func instanceNote(in *wire.Instance) string {
	text := mismatchText(in)
	if len(in.Outdated) > 0 {
		text = strings.TrimPrefix(text+"; outdated "+strings.Join(in.Outdated, ", "), "; ")
	}
	if reason := lockText(in.Locked); in.Locked != "" && reason != "locked" {
		return strings.TrimPrefix(text+"; "+reason, "; ")
	}
	return text
}

// mismatchText describes how an instance differs from the spec, or returns "".
func mismatchText(in *wire.Instance) string {
	switch {
	case in.Note != "":
		return in.Note
	case in.Wanted == "absent":
		return "not in the spec any more"
	case !isAsWanted(in) && in.State != "absent" && !isTransient(in.State):
		return "wanted " + in.Wanted
	}
	return ""
}

func pendingTable(s *wire.Status, o Options) string {
	t := o.ProseTable()
	t.Row("PENDING", "WHAT", "INSTANCE", "FROM", "TO", "STATE", "WHY")
	names := map[string]string{}
	for i := range s.Hosts {
		names[s.Hosts[i].Address] = s.Hosts[i].Name
	}
	for i := range s.Pending {
		p := &s.Pending[i]
		t.Row(p.ID, OperationName(&p.Operation), p.Instance, cmp.Or(names[p.From], p.From),
			cmp.Or(names[p.To], p.To), pendingState(p), p.Reason.Message)
	}
	return t.String()
}

func trashSection(s *wire.Status, o Options) string {
	if len(s.Trash) == 0 {
		return ""
	}
	if !o.Wide {
		fate := "kept until purged"
		if i := slices.IndexFunc(s.Trash, func(t wire.Trash) bool { return !t.Held }); i >= 0 {
			fate = "until " + s.Trash[i].Expires.Local().Format("2006-01-02 15:04")
			if slices.ContainsFunc(s.Trash, func(t wire.Trash) bool { return t.Held }) {
				fate = "some kept until purged, and the others " + fate
			} else {
				fate = "kept " + fate
			}
		}
		return fmt.Sprintf("\nTrash: %s, %s. `novaplan trash list` says how to bring them back.\n", trashOwners(s), fate)
	}
	t := o.Table()
	t.Row("TRASH", "HOST", "EXPIRES", "DISKS")
	for i := range s.Trash {
		d := &s.Trash[i]
		for _, disk := range d.Disks {
			t.Row(d.Instance, d.Host, keptUntil(d.Expires, d.Held), disk)
		}
		if len(d.Disks) == 0 {
			t.Row(d.Instance, d.Host, keptUntil(d.Expires, d.Held))
		}
	}
	return "\n" + t.String()
}

// trashOwners counts the owners of the disks in the trash. An instance with several entries counts once.
func trashOwners(s *wire.Status) string {
	volumes, snapshots, instances := 0, map[string]bool{}, map[string]bool{}
	for i := range s.Trash {
		switch address := s.Trash[i].Instance; kindOf(address) {
		case "snapshot": // It has an entry for each disk.
			snapshots[address] = true
		case "volume":
			volumes++
		default:
			instances[address] = true
		}
	}
	var parts []string
	if n := len(instances); n > 0 {
		parts = append(parts, "disks of "+Count(n, "instance"))
	}
	if n := len(snapshots); n > 0 {
		isKept := func(one wire.DiskSnapshot) bool { return snapshots[one.Address] }
		if slices.ContainsFunc(s.Snapshots, isKept) {
			parts = append(parts, "old files of "+Count(n, "snapshot"))
		} else {
			parts = append(parts, Count(n, "discarded snapshot"))
		}
	}
	if volumes > 0 {
		parts = append(parts, Count(volumes, "volume"))
	}
	return strings.Join(parts, " and ")
}

// Addresses lists instances with their hosts and IP addresses, for the end of an apply.
func Addresses(w io.Writer, instances []wire.Instance, o Options) error {
	t := o.Table()
	t.Row("INSTANCE", "HOST", "STATE", "ADDRESS", "NAME")
	name := nameColumn(instances)
	for i := range instances {
		in := &instances[i]
		t.Row(in.Address, cmp.Or(in.HostName, "-"), in.State, strings.Join(in.Addresses, " "), name(in))
	}
	_, err := io.WriteString(w, t.String())
	return err
}
