package attribute

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/novaplan/novaplan/spec"
)

// block shortens the rows.
type block = spec.Instance

// table has a row for each field of spec.Instance, in the order in which plans list edits. The rows have no keys, so
// that the compiler asks for every column.
var table = []row{
	{"flavor", Planned, checkByName, value(func(b *block) *spec.Address { return &b.Flavor })},
	{"image", Planned, checkByName, value(func(b *block) *spec.Address { return &b.Image })},
	{"adopt", Planned, notIgnorable, nested(func(b *block) **spec.Adopt { return &b.Adopt })},
	{"pool", Planned, checkByName, value(func(b *block) *spec.Address { return &b.Pool })},
	{"zone", Planned, keepByName, value(func(b *block) *spec.Address { return &b.Zone })},
	{"host", Planned, keepByName, value(func(b *block) *spec.Address { return &b.Host })},
	{"group", Planned, keepByName, value(func(b *block) *spec.Address { return &b.Group })},
	{"same_host", Planned, keepByName, list(func(b *block) *[]spec.Address { return &b.SameHost })},
	{"different_host", Planned, keepByName, list(func(b *block) *[]spec.Address { return &b.DifferentHost })},
	{"depends_on", Planned, keepWithAll, list(func(b *block) *[]spec.Address { return &b.DependsOn })},
	{"resize", Planned, keepWithAll, nested(func(b *block) **spec.Resize { return &b.Resize })},
	{"replica", Planned, keepWithAll, nested(func(b *block) **spec.Replica { return &b.Replica }).
		withLines(line{"", describeReplica})},
	{"state", Planned, keepByName, value(func(b *block) *spec.Power { return &b.State })},
	{"autostart", Planned, keepWithAll, value(func(b *block) *bool { return &b.Autostart })},
	{"attach", Planned, checkByName, list(func(b *block) *[]spec.Attach { return &b.Attach })},
	{"security_groups", Planned, checkByName, list(func(b *block) *[]spec.Address { return &b.SecurityGroups })},

	{"nic", Planned | Hardware, checkByName, compared(func(b *block) *[]spec.NIC { return &b.NICs }, sameNICs)},
	{"cdrom", Planned | Hardware, keepByName, list(func(b *block) *[]spec.CDROM { return &b.CDROMs })},
	{"boot_order", Planned | Hardware, keepByName, list(func(b *block) *[]spec.BootDevice { return &b.BootOrder })},
	{"properties", Planned | Hardware, keepByName,
		textMap(func(b *block) *map[string]string { return &b.Properties })},
	{"xml_patch", Planned | Hardware, keepByName, list(func(b *block) *[]spec.XMLEdit { return &b.XMLPatch })},
	{"device", Planned | Hardware, keepByName, list(func(b *block) *[]spec.Device { return &b.Devices })},
	{"smbios_uuid", Planned | Hardware, keepByName, value(func(b *block) *string { return &b.SMBIOSUUID })},

	{"user_data", FirstBoot, checkByName, compared(func(b *block) *spec.Secret { return &b.UserData }, sameSecret)},
	{"metadata", FirstBoot, checkByName, metadata()},
	{"keypair", FirstBoot, checkByName, value(func(b *block) *spec.Address { return &b.Keypair })},
	{"config_drive", FirstBoot, checkByName,
		compared(func(b *block) *spec.ConfigDrive { return &b.ConfigDrive }, sameDrive)},
	{"name", FirstBoot, checkByName, value(func(b *block) *string { return &b.Name })},

	{"keypair_user", Setting, keepWithAll, value(func(b *block) *string { return &b.KeypairUser })},
	{"trash_retention", Setting, keepByName, value(func(b *block) *time.Duration { return &b.TrashRetention })},
	{"shutdown_timeout", Setting, keepByName, shutdownTimeout()},
	{"on_poweroff", Setting, keepWithAll, value(func(b *block) *spec.WhenOff { return &b.OnPoweroff })},
	{"on_crash", Setting, keepWithAll, value(func(b *block) *spec.WhenOff { return &b.OnCrash })},
	{"on_io_error", Setting, keepWithAll, value(func(b *block) *spec.WhenStalled { return &b.OnIOError })},
	{"on_host_loss", Setting, keepWithAll, value(func(b *block) *spec.HostLoss { return &b.OnHostLoss })},
	{"priority", Setting, keepWithAll, value(func(b *block) *int { return &b.Priority })},
	{"display", Setting | Hardware, keepByName, value(func(b *block) *spec.Display { return &b.Display })},
	{"locked", Setting, keepByName, value(func(b *block) *string { return &b.Locked })},
	{"ignore_obstacles", Setting, keepWithAll, list(func(b *block) *[]string { return &b.IgnoreObstacles })},
	{"rescue_image", Setting, keepWithAll, value(func(b *block) *spec.Address { return &b.RescueImage })},
	{"update", Setting, keepWithAll, nested(func(b *block) **spec.Update { return &b.Update }).withLines(
		line{".max_parallel", func(b *block) any { return b.Update.Interruptions() }},
		line{".min_healthy_time", healthyTime},
		line{".auto_revert", func(b *block) any { return b.Update.Reverts() }})},
	{"ready", Setting, keepWithAll, nested(func(b *block) **spec.Ready { return &b.Ready }).withLines(
		line{".agent", func(b *block) any { return readyOf(b).Agent }},
		line{".serial", func(b *block) any { return readyOf(b).Serial }},
		line{".port", func(b *block) any { return noneIfZero(readyOf(b).Port) }},
		line{".http", func(b *block) any { return readyOf(b).HTTP }},
		line{".nic", func(b *block) any { return readyOf(b).NIC }},
		line{".timeout", func(b *block) any { return cmp.Or(readyOf(b).Timeout, spec.DefaultReadyTimeout) }})},
	{"user_data_rebuild_on_change", Setting, keepWithAll,
		value(func(b *block) *bool { return &b.UserDataRebuildOnChange })},
	{"backup", Setting, keepWithAll, nested(func(b *block) **spec.Backup { return &b.Backup }).
		withLines(line{"", describeBackup})},
	{"lifecycle", Setting, notIgnorable,
		value(func(b *block) *bool { return &b.Lifecycle.PreventDestroy }).
			withLines(line{".prevent_destroy", func(b *block) any { return b.Lifecycle.PreventDestroy }})},
}

// metadata is the field of the metadata, of which the password is kept apart.
func metadata() field {
	f := textMap(func(b *block) *map[string]string { return &b.Metadata })
	f.equal = (*block).SameMetadata
	f.copy = func(to, from *block) { to.Metadata, to.AdminPass = from.Metadata, from.AdminPass }
	return f
}

// shutdownTimeout is the field of shutdown_timeout, in which it matters whether the default is written.
func shutdownTimeout() field {
	f := value(func(b *block) *time.Duration { return &b.ShutdownTimeout })
	f.equal = func(a, b *block) bool {
		return a.ShutdownTimeout == b.ShutdownTimeout && a.ShutdownTimeoutWritten == b.ShutdownTimeoutWritten
	}
	f.copy = func(to, from *block) {
		to.ShutdownTimeout, to.ShutdownTimeoutWritten = from.ShutdownTimeout, from.ShutdownTimeoutWritten
	}
	return f.withLines(line{"", func(b *block) any {
		if !b.HasShutdownTimeout() {
			return ""
		}
		return b.ShutdownTimeout
	}})
}

func sameSecret(a, b spec.Secret) bool     { return slices.Equal(a.HMAC, b.HMAC) }
func sameDrive(a, b spec.ConfigDrive) bool { return a.Explicit() == b.Explicit() }

// sameNICs compares NICs as a guest sees them, without their traffic filters.
func sameNICs(a, b []spec.NIC) bool {
	return slices.EqualFunc(a, b, func(a, b spec.NIC) bool {
		return a.Network == b.Network && a.Model == b.Model && a.MAC == b.MAC && a.VLAN == b.VLAN && a.Slot == b.Slot &&
			a.Disconnected == b.Disconnected && slices.Equal(a.FixedIPs(), b.FixedIPs())
	})
}

func healthyTime(in *block) any {
	if in.Update == nil {
		return time.Duration(0)
	}
	return in.Update.MinHealthyTime
}

func readyOf(in *block) *spec.Ready { return cmp.Or(in.Ready, &spec.Ready{}) }

func noneIfZero(n int) any {
	if n == 0 {
		return ""
	}
	return n
}

func describeReplica(in *block) any {
	r := in.Replica
	if r == nil {
		return ""
	}
	text := "every " + Format(r.Interval)
	if r.MaxAge != 0 {
		text += ", max_age " + Format(r.MaxAge)
	}
	return text
}

func describeBackup(in *block) any {
	b := in.Backup
	if b == nil {
		return ""
	}
	text := "every " + Format(b.Interval)
	if b.At != "" {
		text += " at " + b.At
	}
	if b.At != "" || b.TimeZone != "" {
		text += " " + cmp.Or(b.TimeZone, "UTC")
	}
	if b.StartWithin != 0 {
		text += " within " + Format(b.StartWithin)
	}
	if b.BandwidthMiBps != 0 {
		text += fmt.Sprintf(", %d MiB/s", b.BandwidthMiBps)
	}
	text += fmt.Sprintf(", %d kept", b.Keep)
	if b.HasPlace() {
		text += fmt.Sprintf(" (and %d daily, %d weekly, %d monthly) in %s%s",
			b.KeepDaily, b.KeepWeekly, b.KeepMonthly, b.Pool+b.Bucket, b.Folder)
	}
	if b.ChoosesDisks() {
		text += fmt.Sprintf(", all_disks %t", b.AllDisks)
	}
	if b.FullEvery != 0 {
		text += fmt.Sprintf(", one of %d full", b.FullEvery)
	}
	if b.CopyTo != "" {
		text += ", copied to " + string(b.CopyTo)
	}
	if b.Key != "" {
		text += ", encrypted with " + string(b.Key)
	}
	return text
}
