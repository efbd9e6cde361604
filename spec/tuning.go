package spec

import (
	"fmt"
	"strconv"
)

// Tuning holds the limits of a guest's processor time, and of the traffic of each of its NICs. Zero is unset.
type Tuning struct {
	CPUShares int64     `json:"cpu_shares,omitempty"` // its weight among the guests of its host
	CPUPeriod int64     `json:"cpu_period,omitempty"` // in microseconds
	CPUQuota  int64     `json:"cpu_quota,omitempty"`  // the microseconds of each period for which a vCPU may run
	Inbound   Bandwidth `json:"inbound,omitzero"`
	Outbound  Bandwidth `json:"outbound,omitzero"`
}

// Bandwidth limits one direction of a NIC: the rates are in kilobytes per second, and the burst is in KiB.
type Bandwidth struct {
	Average int64 `json:"average,omitempty"`
	Peak    int64 `json:"peak,omitempty"`
	Burst   int64 `json:"burst,omitempty"`
}

// tuningKeys are the extra specs of Tuning.fields, with the ranges that libvirt accepts.
var tuningKeys = [...]struct {
	key       string
	low, high int64
}{
	{"quota:cpu_shares", 2, 1 << 18}, {"quota:cpu_period", 1000, 1_000_000}, {"quota:cpu_quota", 1000, 1<<44 - 1},
	{"quota:vif_inbound_average", 1, 1<<32 - 1}, {"quota:vif_inbound_peak", 1, 1<<32 - 1},
	{"quota:vif_inbound_burst", 1, 1<<22 - 1},
	{"quota:vif_outbound_average", 1, 1<<32 - 1}, {"quota:vif_outbound_peak", 1, 1<<32 - 1},
	{"quota:vif_outbound_burst", 1, 1<<22 - 1},
}

func (t *Tuning) fields() [len(tuningKeys)]*int64 {
	return [...]*int64{
		&t.CPUShares, &t.CPUPeriod, &t.CPUQuota, &t.Inbound.Average, &t.Inbound.Peak, &t.Inbound.Burst,
		&t.Outbound.Average, &t.Outbound.Peak, &t.Outbound.Burst,
	}
}

// All yields each limit, set or not, under the key of its extra spec.
func (t Tuning) All(yield func(key string, limit int64) bool) {
	for i, field := range t.fields() {
		if !yield(tuningKeys[i].key, *field) {
			return
		}
	}
}

// IsZero reports whether nothing is limited.
func (t Tuning) IsZero() bool { return t == Tuning{} }

// LimitSpecs returns the extra specs that set some limits. It is the inverse of ParseIOLimits and ParseTuning.
func LimitSpecs(io IOLimits, tuning Tuning) map[string]string {
	extraSpecs := map[string]string{}
	for name, limit := range io.All {
		if limit > 0 {
			extraSpecs[IOLimitPrefix+name] = fmt.Sprint(limit)
		}
	}
	for key, limit := range tuning.All {
		if limit > 0 {
			extraSpecs[key] = fmt.Sprint(limit)
		}
	}
	return extraSpecs
}

// ParseTuning returns the limits among a flavor's extra specs. It refuses what libvirt would.
func ParseTuning(extraSpecs map[string]string) (t Tuning, err error) {
	for i, field := range t.fields() {
		k := tuningKeys[i]
		text, ok := extraSpecs[k.key]
		if !ok {
			continue
		}
		switch n, err := strconv.ParseInt(text, 10, 64); {
		case err == nil && (n == 0 || n < 0 && field == &t.CPUQuota):
		case err != nil || n < k.low || n > k.high:
			return Tuning{}, fmt.Errorf("%q = %q: write a whole number from %d to %d, or 0 for no limit",
				k.key, text, k.low, k.high)
		case i > 3 && i%3 > 0 && *t.fields()[i-i%3] == 0:
			return Tuning{}, fmt.Errorf("%q has no effect without %q", k.key, tuningKeys[i-i%3].key)
		default:
			*field = n
		}
	}
	return t, nil
}

// Tuning returns the limits that the flavor's extra specs set.
func (f *Flavor) Tuning() (t Tuning) {
	if len(f.ExtraSpecs) > 0 {
		t, _ = ParseTuning(f.ExtraSpecs) // They were checked when the flavor was written.
	}
	return t
}
