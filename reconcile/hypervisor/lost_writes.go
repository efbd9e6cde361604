package hypervisor

// keepsWritesSince is the first version of QEMU that notices every write of an emulated guest during a migration.
const keepsWritesSince = 9_000_000

// LosesWrites reports whether a version of QEMU can corrupt the memory of a guest that runs while it is migrated.
//
// When such a QEMU collects the changed pages for another round, it leaves them writable in the emulator's TLB. Further
// writes to them go unrecorded, and the destination gets stale pages. QEMU's commit 03bfc2188f06 fixed that. Debian's
// 7.2.22 doesn't have it.
func LosesWrites(virtType string, qemu int) bool {
	return virtType == "qemu" && qemu < keepsWritesSince
}
