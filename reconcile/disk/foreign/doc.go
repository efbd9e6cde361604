// Package foreign reads the headers of other hypervisors' disks, and the machines (OVA, OVF, VMX) that they come in.
//
// It converts nothing. Its job is to refuse a file before qemu-img sees it: one that would make QEMU open another file,
// one that holds only the changes to a parent, and one that is cut off, whose missing end QEMU would read as zeros.
// The functions that are named after a format return the disk's virtual size in bytes.
// [Appliance.Fit] chooses the hardware on which such a machine boots.
package foreign
