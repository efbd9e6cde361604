package hypervisor

// The faults of Ceph pools.
const (
	PoolCephSilent   PoolFault = "Ceph doesn't answer"
	PoolCephLogin    PoolFault = "Ceph refuses the login"
	PoolCephNoLogin  PoolFault = "no login is known for it"
	PoolCephNoPool   PoolFault = "Ceph has no such pool"
	PoolCephNoDriver PoolFault = "libvirt has no driver for Ceph"
	PoolCephNoQEMU   PoolFault = "QEMU has no driver for Ceph"
)
