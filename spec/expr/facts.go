package expr

// Request holds the facts about an instance that needs a host. Its JSON is what an external scheduler gets.
type Request struct {
	// Name and Address differ for every instance, so an external scheduler, which judges whole classes, lacks them.
	Name    string `json:"-"`
	Address string `json:"-"`

	Block    string   `json:"block"` // the address without its key or index
	Stack    string   `json:"stack"`
	Metadata Texts    `json:"metadata"`
	Flavor   Flavor   `json:"flavor"`
	Image    Image    `json:"image"`
	VCPUs    int      `json:"vcpus"`
	RAM      int64    `json:"ram"`  // MiB
	Disk     int64    `json:"disk"` // MiB of root, ephemeral and swap disks
	Zone     *string  `json:"zone"`
	Group    *string  `json:"group"`
	Networks []string `json:"networks"`
}

// Flavor holds the facts about the flavor of a request.
type Flavor struct {
	Name       string `json:"name"`
	ExtraSpecs Texts  `json:"extra_specs"`
}

// Image holds the facts about the image of a request.
type Image struct {
	Name       string `json:"name"`
	Properties Texts  `json:"properties"`
}

// Texts is a map of strings that a user wrote, such as labels.
type Texts = map[string]string

// Candidate holds the facts about a host. Its JSON is what an external scheduler gets.
type Candidate struct {
	Name         string           `json:"name"`
	Zone         string           `json:"zone"`
	Arch         string           `json:"arch"`
	Labels       Texts            `json:"labels"`
	Capabilities Texts            `json:"capabilities"`
	Aggregates   map[string]Texts `json:"aggregates"` // the metadata of each, by name
	VCPUs        int              `json:"vcpus"`      // without reservations and overcommit
	RAM          int64            `json:"ram"`        // MiB, likewise

	// The rest changes with every placement on the host.
	UsedVCPUs    int   `json:"used_vcpus"`
	UsedRAM      int64 `json:"used_ram"`  // MiB
	UsedDisk     int64 `json:"used_disk"` // MiB
	Instances    int   `json:"instances"`
	GroupMembers int   `json:"-"` // the instances of the request's server group
}

// fact is an attribute of request or candidate, or one of those two.
type fact struct {
	typ     *typ
	read    func(*Request, *Candidate) any // nil if it has attributes
	attrs   map[string]*fact
	changes bool // placements change it
}

func ofRequest(t *typ, read func(*Request) any) *fact {
	return &fact{typ: t, read: func(r *Request, _ *Candidate) any { return read(r) }}
}

func ofCandidate(t *typ, read func(*Candidate) any) *fact {
	return &fact{typ: t, read: func(_ *Request, c *Candidate) any { return read(c) }}
}

func usage(read func(*Candidate) int64) *fact {
	return &fact{typ: aNumber, changes: true, read: func(_ *Request, c *Candidate) any { return float64(read(c)) }}
}

func orNull(s *string) any {
	if s == nil {
		return nil
	}
	return *s
}

// The names that an expression can begin with.
const (
	RequestName   = "request"
	CandidateName = "candidate"
)

var roots = map[string]*fact{
	RequestName: {attrs: map[string]*fact{
		"name":     ofRequest(aString, func(r *Request) any { return r.Name }),
		"address":  ofRequest(aString, func(r *Request) any { return r.Address }),
		"block":    ofRequest(aString, func(r *Request) any { return r.Block }),
		"stack":    ofRequest(aString, func(r *Request) any { return r.Stack }),
		"metadata": ofRequest(mapOf(aText), func(r *Request) any { return r.Metadata }),
		"flavor": {attrs: map[string]*fact{
			"name":        ofRequest(aString, func(r *Request) any { return r.Flavor.Name }),
			"extra_specs": ofRequest(mapOf(aText), func(r *Request) any { return r.Flavor.ExtraSpecs }),
		}},
		"image": {attrs: map[string]*fact{
			"name":       ofRequest(aString, func(r *Request) any { return r.Image.Name }),
			"properties": ofRequest(mapOf(aText), func(r *Request) any { return r.Image.Properties }),
		}},
		"vcpus":    ofRequest(aNumber, func(r *Request) any { return float64(r.VCPUs) }),
		"ram":      ofRequest(aNumber, func(r *Request) any { return float64(r.RAM) }),
		"disk":     ofRequest(aNumber, func(r *Request) any { return float64(r.Disk) }),
		"zone":     ofRequest(aString, func(r *Request) any { return orNull(r.Zone) }),
		"group":    ofRequest(aString, func(r *Request) any { return orNull(r.Group) }),
		"networks": ofRequest(listOf(aString), func(r *Request) any { return r.Networks }),
	}},
	CandidateName: {attrs: map[string]*fact{
		"name":          ofCandidate(aString, func(c *Candidate) any { return c.Name }),
		"zone":          ofCandidate(aString, func(c *Candidate) any { return c.Zone }),
		"arch":          ofCandidate(aString, func(c *Candidate) any { return c.Arch }),
		"labels":        ofCandidate(mapOf(aText), func(c *Candidate) any { return c.Labels }),
		"capabilities":  ofCandidate(mapOf(aText), func(c *Candidate) any { return c.Capabilities }),
		"aggregates":    ofCandidate(mapOf(mapOf(aText)), func(c *Candidate) any { return c.Aggregates }),
		"vcpus":         ofCandidate(aNumber, func(c *Candidate) any { return float64(c.VCPUs) }),
		"ram":           ofCandidate(aNumber, func(c *Candidate) any { return float64(c.RAM) }),
		"used_vcpus":    usage(func(c *Candidate) int64 { return int64(c.UsedVCPUs) }),
		"used_ram":      usage(func(c *Candidate) int64 { return c.UsedRAM }),
		"used_disk":     usage(func(c *Candidate) int64 { return c.UsedDisk }),
		"instances":     usage(func(c *Candidate) int64 { return int64(c.Instances) }),
		"group_members": usage(func(c *Candidate) int64 { return int64(c.GroupMembers) }),
	}},
}

// input is a fact that a program reads, narrowed to a key if the expression names one.
type input struct {
	text string // as it is written: candidate.labels.disk
	root string
	fact *fact
	key  *string
}

// value reads the input. Only the side that it belongs to need be given.
func (in *input) value(r *Request, c *Candidate) any {
	v := in.fact.read(r, c)
	if texts, ok := v.(Texts); ok && in.key != nil {
		if text, ok := texts[*in.key]; ok {
			return text
		}
		return nil
	}
	return valueOf(v)
}

// valueOf converts the collections of Request and Candidate to values.
func valueOf(fact any) any {
	switch v := fact.(type) {
	case []string:
		list := make([]any, len(v))
		for i := range v {
			list[i] = v[i]
		}
		return list
	case Texts:
		return valuesOf(v)
	case map[string]Texts:
		return valuesOf(v)
	}
	return fact
}

func valuesOf[T any](facts map[string]T) map[string]any {
	values := make(map[string]any, len(facts))
	for key, fact := range facts {
		values[key] = valueOf(fact)
	}
	return values
}
