package spec

import (
	"maps"
	"slices"
	"strings"
)

// TraitPrefix, followed by a trait of hosts, is an extra spec or image property that is "required" or "forbidden".
const TraitPrefix = "trait:"

// The capabilities from which a host's standard traits follow.
const (
	CapabilityCPUFeatures = "cpu_features" // those that have a trait, by libvirt's names and separated by spaces
	CapabilityCPUThreads  = "cpu_threads"  // per core
)

// TraitHyperthreading is the trait of a host whose cores have several threads.
const TraitHyperthreading = "HW_CPU_HYPERTHREADING"

// x86Traits has the CPU feature of each trait that begins with HW_CPU_X86_.
var x86Traits = map[string]string{
	"3DNOW": "3dnow", "ABM": "abm", "AESNI": "aes", "AMD_SVM": "svm", "AVX": "avx", "AVX2": "avx2",
	"AVX512BITALG": "avx512bitalg", "AVX512BW": "avx512bw", "AVX512CD": "avx512cd", "AVX512DQ": "avx512dq",
	"AVX512ER": "avx512er", "AVX512F": "avx512f", "AVX512GFNI": "gfni", "AVX512IFMA": "avx512ifma",
	"AVX512PF": "avx512pf", "AVX512VAES": "vaes", "AVX512VBMI": "avx512vbmi", "AVX512VBMI2": "avx512vbmi2",
	"AVX512VL": "avx512vl", "AVX512VNNI": "avx512vnni", "AVX512VPCLMULQDQ": "vpclmulqdq",
	"AVX512VPOPCNTDQ": "avx512-vpopcntdq", "BMI": "bmi1", "BMI2": "bmi2", "CLMUL": "pclmuldq", "F16C": "f16c",
	"FMA3": "fma", "FMA4": "fma4", "INTEL_VMX": "vmx", "MMX": "mmx", "MPX": "mpx", "PDPE1GB": "pdpe1gb",
	"SHA": "sha-ni", "SSE": "sse", "SSE2": "sse2", "SSE3": "pni", "SSE41": "sse4.1", "SSE42": "sse4.2",
	"SSE4A": "sse4a", "SSSE3": "ssse3", "STIBP": "stibp", "SVM": "svm", "TBM": "tbm", "VMX": "vmx", "XOP": "xop",
}

// deviceTraits has, for the traits of virtual hardware, the image properties that a host must support.
var deviceTraits = map[string]string{
	"COMPUTE_SECURITY_TPM_1_2":          "hw_tpm_version=1.2",
	"COMPUTE_SECURITY_TPM_2_0":          "hw_tpm_version=2.0",
	"COMPUTE_SECURITY_TPM_TIS":          "hw_tpm_version=2.0,hw_tpm_model=tpm-tis",
	"COMPUTE_SECURITY_TPM_CRB":          "hw_tpm_version=2.0,hw_tpm_model=tpm-crb",
	"COMPUTE_SECURITY_UEFI_SECURE_BOOT": "hw_firmware_type=uefi,os_secure_boot=required",
}

// TraitFeature returns the CPU feature that a trait stands for, or "".
func TraitFeature(trait string) string {
	if name, ok := strings.CutPrefix(trait, "HW_CPU_X86_"); ok {
		return x86Traits[name]
	}
	return ""
}

// TraitProperties returns the image properties that a trait stands for, as name=value separated by commas, or "".
func TraitProperties(trait string) string { return deviceTraits[trait] }

// FeaturesWithTraits returns the CapabilityCPUFeatures of a CPU with these features.
func FeaturesWithTraits(features []string) string {
	known := slices.Compact(slices.Sorted(maps.Values(x86Traits)))
	return strings.Join(slices.DeleteFunc(known, func(f string) bool { return !slices.Contains(features, f) }), " ")
}

// StandardTraits lists the traits that hosts report.
func StandardTraits() []string {
	all := slices.AppendSeq([]string{TraitHyperthreading}, maps.Keys(deviceTraits))
	for name := range x86Traits {
		all = append(all, "HW_CPU_X86_"+name)
	}
	slices.Sort(all)
	return all
}

// IsCustomTrait reports whether a host's block can list a trait.
func IsCustomTrait(trait string) bool {
	name, ok := strings.CutPrefix(trait, "CUSTOM_")
	return ok && name != "" && len(trait) <= 255 && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == ""
}

// TraitRequests returns the requests for traits among extra specs and image properties, sorted: "trait:NAME=required".
func TraitRequests(settings ...map[string]string) (all []string) {
	for _, m := range settings {
		for key, value := range m {
			if strings.HasPrefix(key, TraitPrefix) {
				all = append(all, key+"="+value)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
