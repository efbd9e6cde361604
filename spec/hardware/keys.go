package hardware

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/internal/phrase"
)

// The limits of a request.
const (
	MaxCells   = 128 // as in Nova
	MaxDevices = 64
	maxCellMiB = 1 << 40
)

// AliasKey is the extra spec that asks for PCI devices.
const AliasKey = "pci_passthrough:alias"

// setting describes the values of an extra spec "hw:NAME" and of the image property "hw_NAME".
type setting struct {
	words      []string                 // the values, if they are a closed set
	check      func(value string) error // for other settings
	doc        string
	flavorOnly bool
	// plain has the values that every guest satisfies. Fleets had them before hardware was assigned, so they must not
	// tie a guest to a cell unless it asks for more.
	plain []string
}

// settings is keyed by NAME. The number of a cell follows a name that ends in a dot.
var settings = map[string]setting{
	"cpu_policy": {words: []string{"shared", "dedicated", "mixed"}, plain: []string{"shared"},
		doc: "whether vCPUs are pinned to CPUs of their own"},
	"cpu_thread_policy": {words: []string{"prefer", "isolate", "require"},
		doc: "how pinned vCPUs use the threads of a core"},
	"cpu_dedicated_mask": {check: errorOf(ParseCPUSet), flavorOnly: true,
		doc: "the vCPUs that the policy mixed pins, such as 2-3"},
	"emulator_threads_policy": {words: []string{"share", "isolate"}, flavorOnly: true, plain: []string{"share"},
		doc: "whether QEMU's own threads get a CPU of their own"},
	"mem_page_size": {check: errorOf(ParsePageSize), plain: []string{"small", "any"},
		doc: "size of the memory's pages: small, large, any, or a size such as 2MB"},
	"numa_nodes": {check: numberUpTo(MaxCells), doc: "number of the guest's NUMA cells"},
	"numa_cpus.": {check: errorOf(ParseCPUSet), doc: "the vCPUs of the NUMA cell with this number, such as 0-3"},
	"numa_mem.":  {check: numberUpTo(maxCellMiB), doc: "the memory of the NUMA cell with this number, in MiB"},
	"pci_numa_affinity_policy": {words: []string{"required", "legacy", "socket", "preferred"},
		doc: "how near to the guest's NUMA cells its PCI devices must be"},
}

// Describe returns the meaning of a key that Parse reads, and its values if they are a closed set.
func Describe(key string) (doc string, values []string) {
	s, _ := settingOf(key)
	return s.doc, slices.Clone(s.words)
}

func settingOf(key string) (setting, bool) {
	if key == AliasKey {
		return setting{check: errorOf(ParseRequests), doc: "PCI devices by alias and count, such as gpu:1"}, true
	}
	if !strings.HasPrefix(key, "hw:") && !strings.HasPrefix(key, "hw_") {
		return setting{}, false
	}
	name := key[len("hw:"):]
	if _, cell, numbered := strings.Cut(name, "."); numbered {
		if n, err := strconv.Atoi(cell); err != nil || n < 0 || n >= MaxCells || strconv.Itoa(n) != cell {
			return setting{}, false
		}
		name = strings.TrimSuffix(name, cell)
	}
	s, known := settings[name]
	return s, known && (!s.flavorOnly || strings.HasPrefix(key, "hw:"))
}

// ExtraSpecs returns the keys that Parse reads from a flavor. Cell 0 stands for all cells.
func ExtraSpecs() (keys []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		keys = append(keys, "hw:"+strings.Replace(name, ".", ".0", 1))
	}
	return append(keys, AliasKey)
}

// IsExtraSpec reports whether Parse reads a key of a flavor.
func IsExtraSpec(key string) bool {
	_, known := settingOf(key)
	return known && !strings.HasPrefix(key, "hw_")
}

// IsProperty reports whether Parse reads a property of an image.
func IsProperty(name string) bool {
	_, known := settingOf(name)
	return known && strings.HasPrefix(name, "hw_")
}

// CheckValue checks one extra spec or image property by itself. It accepts those that Parse doesn't read.
func CheckValue(key, value string) error {
	if s, known := settingOf(key); known && !s.isPlain(value) {
		if s.words != nil {
			s.check = oneOf(s.words...)
		}
		if err := s.check(value); err != nil {
			return fmt.Errorf("%s = %q: %w", key, value, err)
		}
	}
	return nil
}

func (s setting) isPlain(value string) bool { return slices.Contains(s.plain, strings.ToLower(value)) }

// Asks reports whether a flavor or an image has a setting that not every guest satisfies.
func Asks(extraSpecs, properties map[string]string) bool {
	return asks(extraSpecs, IsExtraSpec) || asks(properties, IsProperty)
}

func asks(values map[string]string, reads func(string) bool) bool {
	for key, value := range values {
		if s, known := settingOf(key); known && reads(key) && !s.isPlain(value) {
			return true
		}
	}
	return false
}

func oneOf(words ...string) func(string) error {
	return func(value string) error {
		if last := len(words) - 1; !slices.Contains(words, value) {
			return fmt.Errorf("want %s or %s", strings.Join(words[:last], ", "), words[last])
		}
		return nil
	}
}

func numberUpTo(most int64) func(string) error {
	return func(value string) error {
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < 1 || n > most {
			return fmt.Errorf("want a whole number from 1 to %d", most)
		}
		return nil
	}
}

func errorOf[T any](parse func(string) (T, error)) func(string) error {
	return func(value string) error {
		_, err := parse(value)
		return err
	}
}

var (
	pageWords   = map[string]PageSize{"small": PagesSmall, "large": PagesLarge, "any": PagesAny}
	pagePattern = lazy.Regexp(`^(\d{1,9})(?:([KMG])i?B)?$`)
)

// ParsePageSize reads a value of hw:mem_page_size. As in Nova, a bare number counts KiB, and MB means MiB.
func ParsePageSize(text string) (PageSize, error) {
	size := pageWords[text]
	if m := pagePattern().FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[1])
		size = PageSize(n) << (10 * strings.Index("KMG", m[2]))
	}
	if size == 0 {
		return 0, errors.New("want small, large, any, or a size such as 2MB or 1GB")
	}
	return size, nil
}

// FormatPageSize writes a size as ParsePageSize reads it.
func FormatPageSize(kib int64) string { return phrase.Exact(kib, "KiB", "MiB", "GiB") }

// ParseRequests reads the aliases and counts in a value of AliasKey.
func ParseRequests(text string) (requests []PCIRequest, err error) {
	left := MaxDevices
	for item := range strings.SplitSeq(text, ",") {
		name, number, _ := strings.Cut(item, ":")
		count, err := strconv.Atoi(strings.TrimSpace(number))
		if name = strings.TrimSpace(name); err != nil || name == "" || count < 1 || count > left {
			return nil, fmt.Errorf(`want aliases with counts, such as "gpu:1,nic:2", for 1 to %d devices`, MaxDevices)
		}
		requests, left = append(requests, PCIRequest{Alias: name, Count: count}), left-count
	}
	return requests, nil
}
