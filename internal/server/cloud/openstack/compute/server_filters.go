package compute

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// serverField returns one field of a server as text, to filter or to sort by.
type serverField func(*rest.Request, *cloud.Server) string

// serverFields are the fields that a list's query may compare for equality, and sort by.
var serverFields = map[string]serverField{
	"uuid":        func(_ *rest.Request, s *cloud.Server) string { return s.ID },
	"status":      func(_ *rest.Request, s *cloud.Server) string { return s.Status() },
	"vm_state":    func(_ *rest.Request, s *cloud.Server) string { return s.VMState() },
	"task_state":  func(_ *rest.Request, s *cloud.Server) string { return string(s.Task) },
	"power_state": func(_ *rest.Request, s *cloud.Server) string { return strconv.Itoa(powerStates[s.Power]) },
	"user_id":     func(_ *rest.Request, s *cloud.Server) string { return s.User() },
	"locked": func(_ *rest.Request, s *cloud.Server) string {
		return strconv.FormatBool(s.Block().Locked != "")
	},
	"reservation_id":    func(_ *rest.Request, s *cloud.Server) string { return s.Attribute(cloud.AttrReservation) },
	"flavor":            func(r *rest.Request, s *cloud.Server) string { return r.View.IDOf(s.Flavor()) },
	"image":             func(r *rest.Request, s *cloud.Server) string { return r.View.IDOf(s.Image()) },
	"key_name":          func(r *rest.Request, s *cloud.Server) string { return r.View.NameOf(s.Block().Keypair) },
	"project_id":        func(r *rest.Request, s *cloud.Server) string { return r.View.ProjectID(s.Address.Tenant()) },
	"config_drive":      func(*rest.Request, *cloud.Server) string { return "true" },
	"host":              func(_ *rest.Request, s *cloud.Server) string { return hostOfServer(s) },
	"availability_zone": zoneOfServer,
}

// serverTexts are the fields that a list's query matches with a regular expression, and may sort by.
var serverTexts = map[string]serverField{
	"name":         func(_ *rest.Request, s *cloud.Server) string { return s.Name },
	"description":  func(_ *rest.Request, s *cloud.Server) string { return s.Attribute(cloud.AttrDescription) },
	"hostname":     func(_ *rest.Request, s *cloud.Server) string { return s.Block().Name },
	attrAccessIPv4: func(_ *rest.Request, s *cloud.Server) string { return s.Attribute(attrAccessIPv4) },
	attrAccessIPv6: func(_ *rest.Request, s *cloud.Server) string { return s.Attribute(attrAccessIPv6) },
}

// fieldAliases are the names that Nova's database has for some fields.
var fieldAliases = map[string]string{
	"display_name": "name", "display_description": "description", "tenant_id": "project_id", "node": "host",
	"image_ref": "image", "instance_type_id": "flavor", "id": "uuid",
}

// notFilters are the parameters of a list that select no server by a field.
var notFilters = []string{"limit", "marker", "sort_key", "sort_dir", "all_tenants", "all_projects"}

type serverTest func(*cloud.Server) bool

// selectServers returns the servers that a list's query asks for, in its order. It may leave out those that precede
// the marker, or follow the page.
func selectServers(r *rest.Request) ([]*cloud.Server, error) {
	query := r.URL.Query()
	if err := checkServerQuery(r); err != nil {
		return nil, err
	}
	var tests []serverTest
	for _, key := range slices.Sorted(maps.Keys(query)) {
		test, err := serverTestFor(r, cmp.Or(fieldAliases[key], key), query[key])
		if err != nil {
			return nil, err
		}
		if test != nil {
			tests = append(tests, test)
		}
	}
	list, isNamed := r.View.Entries(), func(string) bool { return true }
	if names := slices.Concat(query["display_name"], query["name"]); len(names) > 0 {
		name := newPattern(names[len(names)-1])
		if isNamed = name.matches; name.isAnchored() {
			list = r.View.EntriesNamed(name.literal, name.text)
		}
	}
	if r.Flag("all_tenants") || r.Flag("all_projects") {
		if err := r.View.RequireAdmin("list the servers of all projects"); err != nil {
			return nil, err
		}
		list = r.View.AllEntries()
	}
	if err := r.Exchange.Reserve(r.Context(), int64(len(r.View.Spec().Instances))*costOfServer); err != nil {
		return nil, err
	}
	marker, most := "", math.MaxInt
	if !query.Has("sort_key") && !query.Has("sort_dir") { // The entries are in order.
		marker, most = query.Get("marker"), 1+rest.MaxPage
		if limit, err := strconv.Atoi(query.Get("limit")); err == nil && limit > 0 {
			most = 1 + min(limit, rest.MaxPage)
		}
	}
	var all []*cloud.Server
	for e := range list {
		if marker != "" && e.ID != marker || !isNamed(e.Name) {
			continue
		}
		marker = ""
		s := r.View.ServerAt(e.Address)
		if !slices.ContainsFunc(tests, func(test serverTest) bool { return !test(s) }) {
			all = append(all, s)
		}
		if len(all) == most {
			break
		}
	}
	return all, sortServers(r, all, query["sort_key"], query["sort_dir"])
}

// The words that Nova knows in a query.
var (
	statuses = strings.Fields(`ACTIVE BUILD DELETED ERROR HARD_REBOOT MIGRATING PASSWORD PAUSED REBOOT REBUILD RESCUE
		RESIZE REVERT_RESIZE SHELVED SHELVED_OFFLOADED SHUTOFF SOFT_DELETED SUSPENDED VERIFY_RESIZE`)
	truthValues = strings.Fields("1 t true on y yes 0 f false off n no")
)

// checkServerQuery refuses values that a typo would otherwise turn into an empty or a wrong list.
func checkServerQuery(r *rest.Request) error {
	query := r.URL.Query()
	for _, key := range []string{"all_tenants", "locked"} {
		if text := query.Get(key); text != "" && !slices.Contains(truthValues, strings.ToLower(text)) {
			return invalidField(key, "it is true or false")
		}
	}
	isStatus := func(text string) bool { return slices.Contains(statuses, strings.ToUpper(text)) }
	if r.Version >= 38 && query.Has("status") && !slices.ContainsFunc(query["status"], isStatus) {
		return invalidField("status", "it is one of "+strings.Join(statuses, ", "))
	}
	return checkChangesRange(r)
}

// checkChangesRange refuses a period that ends before it begins. The filters report a time that is malformed.
func checkChangesRange(r *rest.Request) error {
	from, _ := rest.ParseTime("", r.URL.Query().Get("changes-since"))
	if to, err := rest.ParseTime("", r.URL.Query().Get("changes-before")); err == nil && to.Before(from) {
		return invalidField("changes-since", "it is not later than changes-before")
	}
	return nil
}

// costOfServer is the memory that one server takes in a list before it is paged, in bytes.
const costOfServer = 512

// serverTestFor returns the test for one parameter of the query, or nil if it has none.
func serverTestFor(r *rest.Request, key string, values []string) (serverTest, error) {
	last := values[len(values)-1]
	switch {
	case slices.Contains(notFilters, key), key == "host" && !r.View.IsAdmin():
		return nil, nil
	case key == "locked":
		locked := r.Flag(key)
		return func(s *cloud.Server) bool { return (s.Block().Locked != "") == locked }, nil
	case serverFields[key] != nil:
		return func(s *cloud.Server) bool {
			have := serverFields[key](r, s)
			return slices.ContainsFunc(values, func(want string) bool { return strings.EqualFold(have, want) })
		}, nil
	case serverTexts[key] != nil, key == "ip", key == "ip6":
		return regexpTest(r, key, last)
	case key == "changes-since" || key == "changes-before":
		at, err := rest.ParseTime(key, last)
		return func(s *cloud.Server) bool { return s.Updated.Before(at) == (key == "changes-before") }, err
	case key == "deleted" || key == "soft_deleted": // Deleted servers are not kept.
		deleted := r.Flag(key)
		return func(*cloud.Server) bool { return !deleted }, nil
	case strings.TrimSuffix(strings.TrimPrefix(key, "not-"), "-any") == "tags":
		return tagTest(key, strings.Split(strings.Join(values, ","), ",")), nil
	case r.Version >= 75:
		return nil, cloud.Errorf(cloud.Invalid, "Invalid input for query parameters: %.40q was unexpected.", key)
	}
	return nil, nil
}

// maxPattern bounds the time that a regular expression may take for each server.
const maxPattern = 1024

func regexpTest(r *rest.Request, key, pattern string) (serverTest, error) {
	if len(pattern) > maxPattern {
		return nil, invalidField(key, "it is too long")
	}
	matches := newPattern(pattern).matches
	return func(s *cloud.Server) bool {
		if text := serverTexts[key]; text != nil {
			return matches(text(r, s))
		}
		for _, addresses := range showAddresses(r, s) {
			if slices.ContainsFunc(addresses, func(a rest.Object) bool { return matches(a["addr"].(string)) }) {
				return true
			}
		}
		return false
	}, nil
}

// textPattern matches the texts that equal it, or that it finds as a regular expression.
type textPattern struct {
	text    string
	re      *regexp.Regexp
	literal string // what each match of re begins with; looking for that is several times as fast
}

func newPattern(text string) textPattern {
	re, err := regexp.Compile(text)
	if err != nil { // Clients look names up with this, and a name such as "a(b" is no expression.
		re = regexp.MustCompile(regexp.QuoteMeta(strings.ToValidUTF8(text, "?")))
	}
	literal, _ := re.LiteralPrefix()
	return textPattern{text, re, literal}
}

func (p textPattern) matches(text string) bool {
	return text == p.text || strings.Contains(text, p.literal) && p.re.MatchString(text)
}

// isAnchored reports whether the expression matches only texts that begin with the literal.
func (p textPattern) isAnchored() bool {
	return p.literal != "" && strings.HasPrefix(p.re.String(), "^"+regexp.QuoteMeta(p.literal))
}

// tagTest returns the test for tags, tags-any, not-tags or not-tags-any.
func tagTest(key string, wanted []string) serverTest {
	return func(s *cloud.Server) bool {
		have, n := tagsOf(s), 0
		for _, tag := range wanted {
			if slices.Contains(have, tag) {
				n++
			}
		}
		matches := n == len(wanted) || n > 0 && strings.HasSuffix(key, "-any")
		return matches != strings.HasPrefix(key, "not-")
	}
}

// sortServers orders servers that come newest first. A key without a direction has the first one, or else "desc".
func sortServers(r *rest.Request, all []*cloud.Server, keys, directions []string) error {
	if len(keys) == 0 {
		keys = []string{"created_at"}
	}
	if len(directions) > len(keys) || len(keys) > len(serverFields) {
		return cloud.Errorf(cloud.Invalid, "Invalid input: there are too many sort keys or directions.")
	}
	for i, key := range slices.Backward(keys) {
		compare, err := serverOrder(r, cmp.Or(fieldAliases[key], key))
		if err != nil {
			return err
		}
		direction := "desc"
		if i < len(directions) {
			direction = directions[i]
		} else if len(directions) > 0 {
			direction = directions[0]
		}
		sign, ok := map[string]int{"asc": 1, "desc": -1}[strings.ToLower(direction)]
		if !ok {
			return invalidField("sort_dir", "it is asc or desc")
		}
		slices.SortStableFunc(all, func(a, b *cloud.Server) int { return sign * compare(a, b) })
	}
	return nil
}

func serverOrder(r *rest.Request, key string) (func(a, b *cloud.Server) int, error) {
	field := serverFields[key]
	switch {
	case key == "created_at" || key == "launched_at":
		return func(a, b *cloud.Server) int { return a.Created.Compare(b.Created) }, nil
	case key == "updated_at":
		return func(a, b *cloud.Server) int { return a.Updated.Compare(b.Updated) }, nil
	case key == "host" && !r.View.IsAdmin():
		return nil, r.View.RequireAdmin("sort by host")
	case serverTexts[key] != nil:
		field = serverTexts[key]
	case field == nil:
		return nil, cloud.Errorf(cloud.Invalid, "Invalid input for query parameters sort_key: %.40q is no key.", key)
	}
	return func(a, b *cloud.Server) int { return cmp.Compare(field(r, a), field(r, b)) }, nil
}
