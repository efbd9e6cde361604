package lang

import (
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"

	"github.com/novaplan/novaplan/internal/phrase"
)

// schema lists the attributes and nested blocks that a body may contain, independently of the Go type that it is
// decoded to.
type schema struct {
	title   string // the name in messages: "instance", "nic block"
	fields  []fieldInfo
	blocks  []blockInfo
	planned map[string]string // descriptions of attributes and blocks that aren't supported yet, by name
	index   map[string]int    // field by name
	nested  map[string]int    // block by name
	json    *hcl.BodySchema
}

// fieldInfo describes one attribute for messages and documentation.
type fieldInfo struct {
	name, typ, def, doc string
	values              string // the choices, separated by spaces, if typ doesn't list them
	required            bool
	address             bool // the attribute names blocks and is never evaluated
	deferred            bool // the attribute can refer to request and candidate, so the planner evaluates it
}

// blockInfo describes one nested block.
type blockInfo struct {
	name          string
	schema        *schema
	labelled      bool // the block accepts a label
	labelRequired bool // the label can't be omitted
	max           int  // 0: any number
	doc           string
}

// repeatFields describes the attributes that repeat a block. They set no field; they decide how many elements are
// decoded.
var repeatFields = []fieldInfo{
	{name: "count", typ: "number",
		doc: "repeats the block as `[0]`, `[1]`, ...; `count.index` is the index"},
	{name: "for_each", typ: "map, object or set of strings",
		doc: "repeats the block for each element, available as `each.key` and `each.value`"},
}

func newSchema(title string, fields []fieldInfo, blocks []blockInfo, planned map[string]string) *schema {
	s := &schema{title: title, fields: fields, blocks: blocks, planned: planned,
		index: map[string]int{}, nested: map[string]int{}, json: &hcl.BodySchema{}}
	for i, f := range fields {
		s.index[f.name] = i
		s.json.Attributes = append(s.json.Attributes, hcl.AttributeSchema{Name: f.name})
	}
	header := func(name string, labels ...string) {
		s.json.Blocks = append(s.json.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: labels})
	}
	for i, b := range blocks {
		s.nested[b.name] = i
		if b.labelRequired {
			header(b.name, "name")
		} else {
			header(b.name)
		}
	}
	for name := range planned {
		header(name)
	}
	if len(blocks) > 0 {
		header("dynamic", "type")
	}
	return s
}

// names returns everything that can be written in a body of this schema.
func (s *schema) names() []string {
	var names []string
	for _, f := range s.fields {
		names = append(names, f.name)
	}
	for _, b := range s.blocks {
		names = append(names, b.name)
	}
	return names
}

// suggest is suggestFrom for the names of s.
func (s *schema) suggest(name string) string {
	if instead := hardwareArguments[name]; instead != "" && (s.title == "instance" || s.title == "flavor") {
		return " " + instead
	}
	return suggestFrom(name, s.names())
}

const (
	firmwareAdvice = `Write properties = { hw_firmware_type = "uefi" } in the instance or its image.`
	cpuAdvice      = `The kind of CPU is extra_specs = { "hw:cpu_mode" = "host-passthrough" } in a flavor, ` +
		"and the number is vcpus."
	machineAdvice = `Write properties = { hw_machine_type = "q35" } in the instance or its image.`
)

// hardwareArguments has the advice for arguments of other tools that are properties or extra specs here.
var hardwareArguments = map[string]string{
	"firmware": firmwareAdvice, "bios": firmwareAdvice, "uefi": firmwareAdvice, "efi": firmwareAdvice,
	"cpu": cpuAdvice, "cpu_mode": cpuAdvice, "cpu_model": cpuAdvice, "cpu_type": cpuAdvice,
	"machine": machineAdvice, "machine_type": machineAdvice,
	"secure_boot": `Write properties = { os_secure_boot = "required" } in the instance or its image.`,
	"tpm":         `Write properties = { hw_tpm_version = "2.0" } in the instance or its image.`,
}

// suggestFrom is didYouMean that also translates attribute names of Nova, Terraform and libvirt.
func suggestFrom(name string, names []string) string {
	for _, ours := range attributeSynonyms[name] {
		if slices.Contains(names, ours) {
			return " Did you mean " + ours + "?"
		}
	}
	return didYouMean(name, names)
}

// attributeSynonyms maps the attribute names of other tools to novaplan's.
var attributeSynonyms = map[string][]string{
	"memory":                 {"ram"},
	"memory_mb":              {"ram"},
	"score":                  {"value"},
	"weight":                 {"value"},
	"mem":                    {"ram"},
	"cpus":                   {"vcpus"},
	"cpu":                    {"vcpus"},
	"vcpu":                   {"vcpus"},
	"cores":                  {"vcpus"},
	"cpu_count":              {"vcpus"},
	"num_cpus":               {"vcpus"},
	"memory_size":            {"ram"},
	"ram_mb":                 {"ram"},
	"disk_size":              {"disk"},
	"root_disk":              {"disk"},
	"instance_type":          {"flavor"},
	"ssh_keys":               {"keypair"},
	"ssh_key":                {"keypair"},
	"sshkeys":                {"keypair"},
	"ssh_authorized_keys":    {"keypair"},
	"authorized_keys":        {"keypair"},
	"public_key":             {"keypair"},
	"ipv4_cidr":              {"cidr"},
	"ipv4_gateway":           {"gateway"},
	"fixed_ipv4":             {"fixed_ip"},
	"root_gb":                {"disk"},
	"disk_gb":                {"disk"},
	"size":                   {"disk", "capacity"},
	"properties":             {"extra_specs"},
	"availability_zone":      {"zone"},
	"az":                     {"zone"},
	"image_name":             {"image"},
	"image_id":               {"image"},
	"image_ref":              {"image"},
	"flavor_name":            {"flavor"},
	"flavor_id":              {"flavor"},
	"flavor_ref":             {"flavor"},
	"key_name":               {"keypair"},
	"key_pair":               {"keypair"},
	"server_group":           {"group"},
	"scheduler_hints":        {"group", "same_host"},
	"onboot":                 {"autostart"},
	"on_boot":                {"autostart"},
	"power_state":            {"state"},
	"status":                 {"state", "mode"},
	"network":                {"nic"},
	"networks":               {"nic"},
	"network_interface":      {"nic"},
	"interface":              {"nic"},
	"port":                   {"nic", "ports"},
	"from_port":              {"ports"},
	"to_port":                {"ports"},
	"port_range_min":         {"ports"},
	"port_range_max":         {"ports"},
	"remote_ip_prefix":       {"cidr_blocks"},
	"from":                   {"cidr_blocks"},
	"to":                     {"cidr_blocks"},
	"source_ranges":          {"cidr_blocks"},
	"ipv6_cidr_blocks":       {"cidr_blocks"},
	"port_security_enabled":  {"port_security"},
	"allowed_address_pairs":  {"allowed_addresses"},
	"vpc_security_group_ids": {"security_groups"},
	"ip":                     {"fixed_ip"},
	"ip_address":             {"fixed_ip"},
	"addresses":              {"fixed_ip", "cidr"},
	"fixed_ip_v4":            {"fixed_ip"},
	"fixed_ip_v6":            {"fixed_ipv6"},
	"fixed_ips":              {"extra_ips"},
	"vlan_id":                {"vlan"},
	"cidr6":                  {"ipv6_cidr"},
	"ipv6_cidr_block":        {"ipv6_cidr"},
	"host_routes":            {"route"},
	"ovs":                    {"openvswitch"},
	"mac_address":            {"mac"},
	"subnet":                 {"cidr", "cidr_blocks"},
	"gateway_ip":             {"gateway"},
	"dns_nameservers":        {"dns"},
	"dns_servers":            {"dns"},
	"allocation_pools":       {"allocation_pool"},
	"policies":               {"policy"},
	"url":                    {"source", "uri"},
	"file":                   {"source"},
	"image_source_url":       {"source"},
	"disk_format":            {"format"},
	"description":            {"metadata", "labels"},
	"tags":                   {"labels", "metadata"},
	"cloudinit":              {"user_data"},
	"cloud_init":             {"user_data"},
	"cloud_config":           {"user_data"},
	"hypervisor_hostname":    {"host"},
	"pin":                    {"host"},
	"address":                {"uri", "fixed_ip"},
}

// didYouMean returns " Did you mean x?" for the candidate nearest to given, or "".
func didYouMean(given string, candidates []string) string {
	best, bestDistance := "", 3
	if len(given) < 4 {
		bestDistance = 2
	}
	for _, c := range candidates {
		if c == given {
			continue
		}
		d := phrase.Typos(given, c)
		isNearer := d < bestDistance || d == bestDistance && best != "" && isAnagram(given, c)
		if isNearer && !meansOtherwise(given, c) {
			best, bestDistance = c, d
		}
	}
	if best == "" {
		return ""
	}
	return " Did you mean " + best + "?"
}

// falseFriends are parts of words that are spelt alike, and that nobody types for each other by accident.
var falseFriends = [][2]string{
	{"min", "max"}, {"ingress", "egress"}, {"ipv4", "ipv6"}, {"resumed", "rescued"}, {"encode", "decode"},
}

// meansOtherwise reports whether a word of similar spelling would be bad advice, such as paused for unpaused.
func meansOtherwise(given, candidate string) bool {
	for _, negation := range []string{"un", "no", "no-", "no_", "non-", "not "} {
		if given == negation+candidate {
			return true
		}
	}
	return slices.ContainsFunc(falseFriends, func(pair [2]string) bool {
		return strings.Replace(given, pair[0], pair[1], 1) == candidate ||
			strings.Replace(given, pair[1], pair[0], 1) == candidate
	})
}

// isAnagram reports whether two words differ in the order of their letters only, as when typed too fast.
func isAnagram(a, b string) bool {
	x, y := []byte(a), []byte(b)
	slices.Sort(x)
	slices.Sort(y)
	return slices.Equal(x, y)
}

// joinAnd lists words for the end of a sentence: a, b and c.
func joinAnd(words []string) string { return phrase.Join(words, "and") }

// joinOr renders the values of an enumeration: "a, b or c".
func joinOr(values []string) string {
	if len(values) == 0 {
		return "nothing"
	}
	return phrase.Join(values, "or")
}

// sortedKeys returns the keys of m in order.
func sortedKeys[K ~string, V any](m map[K]V) []K {
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
