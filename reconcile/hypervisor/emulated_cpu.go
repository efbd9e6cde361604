package hypervisor

// MaximumCPUSince is the first version of libvirt that can give an emulated guest all that its QEMU emulates, as an
// empty Definition.CPU asks for.
const MaximumCPUSince = 7_001_000

// avxSince is the first version of QEMU that emulates AVX.
const avxSince = 7_002_000

// The emulated CPUs have the levels x86-64-v2 and x86-64-v3. Records contain these texts, so they must not change.
const (
	emulatedBase = `<cpu mode='custom' match='exact' check='none'><model fallback='forbid'>qemu64</model>` +
		`<feature policy='disable' name='svm'/><feature policy='require' name='lahf_lm'/>` +
		`<feature policy='require' name='popcnt'/><feature policy='require' name='ssse3'/>` +
		`<feature policy='require' name='sse4.1'/><feature policy='require' name='sse4.2'/>` +
		`<feature policy='require' name='aes'/><feature policy='require' name='pclmuldq'/>` +
		`<feature policy='require' name='rdrand'/>`
	emulatedV2 = emulatedBase + `</cpu>`
	emulatedV3 = emulatedBase + `<feature policy='require' name='xsave'/><feature policy='require' name='xsaveopt'/>` +
		`<feature policy='require' name='avx'/><feature policy='require' name='avx2'/>` +
		`<feature policy='require' name='bmi1'/><feature policy='require' name='bmi2'/>` +
		`<feature policy='require' name='f16c'/><feature policy='require' name='fma'/>` +
		`<feature policy='require' name='abm'/><feature policy='require' name='movbe'/></cpu>`
)

// EmulatedCPU returns an x86 Definition.CPU that the given version of QEMU and all later ones emulate alike.
func EmulatedCPU(qemu int) string {
	if qemu < avxSince {
		return emulatedV2
	}
	return emulatedV3
}

// CompareEmulatedCPU reports whether cpu is a result of EmulatedCPU, and if so, what a version of QEMU lacks for it.
// The host's processor plays no part.
func CompareEmulatedCPU(cpu string, qemu int) (lacks string, emulated bool) {
	if cpu == emulatedV3 && qemu < avxSince {
		return "avx, which QEMU emulates from 7.2 on", true
	}
	return "", cpu == emulatedV2 || cpu == emulatedV3
}
