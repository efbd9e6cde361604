package disk

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
)

func sourceRules(t *testing.T, list string) []SourceRule {
	rules := []SourceRule{}
	for text := range strings.FieldsSeq(list) {
		rule, err := ParseSourceRule(text)
		if err != nil {
			t.Fatal(err)
		}
		rules = append(rules, rule)
	}
	return rules
}

// TestSourcesDecide calls only the deciding function, and connects to nothing.
func TestSourcesDecide(t *testing.T) {
	s := &Sources{
		Fleet:  func() []string { return []string{"10.0.0.1", "kvm2.example"} },
		lookup: func(string) []netip.Addr { return []netip.Addr{netip.MustParseAddr("::ffff:10.0.0.2")} },
	}
	for rules, c := range map[string]struct{ allowed, refused string }{
		"*": {"192.0.2.1 10.0.0.3 2001:db8::1", "127.0.0.9 0.0.0.0 :: ::1 ::ffff:127.0.0.1 169.254.169.254 " +
			"fe80::1%eth0 64:ff9b::a9fe:1 2002:7f00:1:: fd00:ec2::254 224.0.0.1 10.0.0.1 10.0.0.2"},
		"":                        {"", "192.0.2.1"},
		"public":                  {"192.0.2.1", "10.0.0.3 100.64.0.1 fd00::1"},
		"0.0.0.0/0":               {"10.0.0.3", "10.0.0.1 127.0.0.1 169.254.0.1"},
		"10.0.0.1:80 10.0.0.2:81": {"10.0.0.1", "10.0.0.2"},
		"127.0.0.0/8 [::1]:80":    {"127.0.0.9 ::1", "192.0.2.1"},
		"* !10.1.0.0/16":          {"10.2.0.1", "10.1.0.1"},
		"Mirror.Example.":         {"10.0.0.3", "127.0.0.1 10.0.0.1"},
		"*.example":               {"10.0.0.3", "127.0.0.1"},
		"*.ample proxy":           {"", "10.0.0.3"},
	} {
		for want, list := range map[error]string{nil: c.allowed, ErrSource: c.refused} {
			for ip := range strings.FieldsSeq(list) {
				d := destination{name: "mirror.example", ip: netip.MustParseAddr(ip), port: 80}
				wantKind(t, rules+": "+ip, decide(sourceRules(t, rules), s.resolveFleet(), d), want)
			}
		}
	}
	s.proxy = http.ProxyURL(nil)
	for host, want := range map[string]error{
		"a.example": nil, "LOCALHOST.": ErrSource, "2130706433": ErrSource, "0x7f.1": ErrSource, "10.0.0.1": ErrSource,
	} {
		wantKind(t, host, s.Check("http://"+host+"/a"), want)
	}
	for _, text := range []string{"", "https://a.example/", "10.0.0.0/33", "a.example:0", "10.0.0", "a.*"} {
		if _, err := ParseSourceRule(text); err == nil {
			t.Errorf("%q is taken for a rule", text)
		}
	}
}

func TestSourcesAreCheckedAtEachConnection(t *testing.T) {
	closed := serve(t, testImage())
	open := httptest.NewServer(http.RedirectHandler(closed.URL, http.StatusFound))
	defer open.Close()
	s := newTenantStore(t)
	s.Sources.Rules = sourceRules(t, "* "+open.Listener.Addr().String())
	for _, source := range []string{closed.URL, strings.Replace(closed.URL, "127.0.0.1", "localhost", 1), open.URL} {
		image := s.image("red", source)
		wantKind(t, source, s.prepare(image), ErrSource)
		_, err := s.store.For(image).PublishedChecksum(t.Context(), source, source)
		wantKind(t, "list at "+source, err, ErrSource)
		_, _ = new(Sizer).SizeOf(t.Context(), image)
	}
	if n := closed.requests(); n > 0 {
		t.Errorf("%d requests have arrived", n)
	}
	wantKind(t, "the host stack", s.prepare(s.image("", open.URL)), nil)
}

func TestSourcesBehindAProxy(t *testing.T) {
	proxy := serve(t, testImage()) // It answers by itself.
	for _, c := range []struct {
		rules, resolves string
		want            error
	}{
		{"*", "192.0.2.1", ErrSource}, {"proxy", "127.0.0.1", ErrSource},
		{"proxy", "192.0.2.1", nil}, {"mirror.invalid", "192.0.2.1", nil},
	} {
		s := newTenantStore(t)
		s.Sources.Rules = sourceRules(t, c.rules)
		s.Sources.proxy = func(*http.Request) (*url.URL, error) { return url.Parse(proxy.URL) }
		s.Sources.lookup = func(string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(c.resolves)} }
		wantKind(t, c.rules, s.prepare(s.image("red", "http://mirror.invalid/a")), c.want)
	}
	if n := proxy.requests(); n != 2 {
		t.Errorf("the proxy got %d requests", n)
	}
}
