package lang

import (
	"crypto/x509"
	"io/fs"
	"net"
	"net/url"
	"strings"
	"unicode"

	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

var bucketType = cty.Object(map[string]cty.Type{"address": cty.String, "name": cty.String, "bucket": cty.String})

var (
	bucketName   = lazy.Regexp(`^[A-Za-z0-9][\w.-]+[A-Za-z0-9]$`)
	bucketPrefix = lazy.Regexp(`^[\w./-]+$`)
	bucketRegion = lazy.Regexp(`^[\w.-]+$`)
)

var bucketTable = (&table[spec.Bucket]{
	kindName: "bucket",
	doc:      "A place for [backups](../data/backup-places.md#off-site-backups) in S3-compatible storage.",
	fields: []field[spec.Bucket]{
		nameField(func(b *spec.Bucket) *string { return &b.Name }).withDoc(unshownNameDoc),
		textField("endpoint", func(b *spec.Bucket) *string { return &b.Endpoint }).
			mandatory().withDoc("the http(s) URL of the service, without the bucket").withCheck(checkEndpoint),
		textField("bucket", func(b *spec.Bucket) *string { return &b.Bucket }).
			mandatory().withDoc("the name of an existing bucket").
			withCheck(func(a *arg, b *spec.Bucket) {
				if len(b.Bucket) > 63 || !bucketName().MatchString(b.Bucket) || strings.Contains(b.Bucket, "..") {
					a.invalid("The name of a bucket has 3 to 63 letters, digits, dots and hyphens; this is %q. "+
						"A folder in it goes into prefix.", b.Bucket)
				}
			}),
		textField("prefix", func(b *spec.Bucket) *string { return &b.Prefix }).
			withDefaultDoc("none").withDoc("a folder in the bucket").
			withCheck(func(a *arg, b *spec.Bucket) {
				p := strings.Trim(b.Prefix, "/")
				b.Prefix = p
				if p != "" && (len(p) > 512 || p == "." || !fs.ValidPath(p) || !bucketPrefix().MatchString(p)) {
					a.invalid("A prefix is a path such as \"site-a/nightly\", of letters, digits, \".\", \"-\" and "+
						"\"_\"; this is %q.", p)
				}
			}),
		textField("region", func(b *spec.Bucket) *string { return &b.Region }).
			withDefaultDoc(`that of an AWS endpoint, else "us-east-1"`).withDoc("the region that requests are signed for").
			withCheck(func(a *arg, b *spec.Bucket) {
				if !bucketRegion().MatchString(b.Region) {
					a.invalid("A region is a name such as \"eu-central-1\"; this is %q.", b.Region)
				}
			}),
		enumField("addressing", []spec.Addressing{spec.PathAddressing, spec.VirtualAddressing}, nil,
			func(b *spec.Bucket) *spec.Addressing { return &b.Addressing }).
			withDefaultDoc(`"virtual" at AWS, Google and Alibaba, else "path"`).
			withDoc("whether requests name the bucket in their path, or before the endpoint's host name"),
		boolField("trust_checksums", func(b *spec.Bucket) *bool { return &b.TrustChecksums }).
			withDefaultDoc("false").withDoc("lets the service's checksums stand in for downloading each upload again"),
		textField("ca_cert", func(b *spec.Bucket) *string { return &b.CACert }).
			withDefaultDoc("the system's").withDoc("the certificates of the authorities to trust, as PEM text").
			withCheck(func(a *arg, b *spec.Bucket) {
				if !x509.NewCertPool().AppendCertsFromPEM([]byte(b.CACert)) || strings.Contains(b.CACert, "PRIVATE KEY") {
					a.invalid("ca_cert is the text of certificates, without any key: write ca_cert = file(\"ca.pem\").")
				}
			}),
		secretField("access_key", func(b *spec.Bucket) *spec.Secret { return &b.AccessKey }).
			mandatory().withDoc("the ID of the access key"),
		secretField("secret_key", func(b *spec.Bucket) *spec.Secret { return &b.SecretKey }).
			mandatory().withDoc("its secret"),
		refField("encrypt_with", "backup_key", func(b *spec.Bucket) *spec.Address { return &b.Key }).
			orFalse(func(b *spec.Bucket, isFalse bool) { b.Key, b.Unencrypted = "", isFalse }).
			withDoc("the key for backups and copies here whose backup block names none; false: they are unencrypted"),
		sharedField(func(b *spec.Bucket) *spec.Sharing { return &b.Sharing }),
	},
	newValue:    func(b *block) spec.Bucket { return spec.Bucket{Source: b.source()} },
	setIdentity: func(b *spec.Bucket, a spec.Address, name string) { b.Address, b.Name = a, orDefault(b.Name, name) },
	check:       (*checker).checkBucket,
	typ:         bucketType,
	value: func(_ *evaluator, b *spec.Bucket) cty.Value {
		return cty.ObjectVal(map[string]cty.Value{
			"address": str(b.Address), "name": str(b.Name), "bucket": str(b.Bucket),
		})
	},
}).build("bucket")

// checkEndpoint leaves one spelling of an endpoint, because backups remember their bucket by it.
func checkEndpoint(a *arg, b *spec.Bucket) {
	written := strings.TrimSuffix(strings.ToLower(b.Endpoint), "/")
	u, err := url.Parse(written)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || written != u.Scheme+"://"+u.Host {
		a.invalid("An endpoint is a URL without a login or a path, such as \"https://s3.eu-central-1.amazonaws.com\". " +
			"The rest goes into bucket, prefix, access_key and secret_key.")
		return
	}
	b.Endpoint = strings.TrimSuffix(written, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
}

func (c *checker) checkBucket(b *spec.Bucket) {
	if b.CACert != "" && strings.HasPrefix(b.Endpoint, "http:") {
		c.fail("ca_cert", "No certificate to check", "An http endpoint has no certificate. Write https, or remove ca_cert.")
	}
	if u, err := url.Parse(b.Endpoint); err == nil && b.Addressing == spec.VirtualAddressing &&
		net.ParseIP(u.Hostname()) != nil {
		c.fail("addressing", "No host name for the bucket", "Virtual addressing puts the bucket before the endpoint's "+
			"host name, and this endpoint is an IP address. Write a name, or remove addressing.")
	}
	c.checkCredential("access_key", &b.AccessKey)
	c.checkCredential("secret_key", &b.SecretKey)
}

// checkCredential drops the end of line that a file brings. Its error avoids the value's line, which would be quoted.
func (c *checker) checkCredential(name string, s *spec.Secret) {
	text, known := s.Plain()
	if !known || c.ev.replay != nil { // In a replay it is sealed.
		return
	}
	if text = strings.TrimSpace(text); text == "" || strings.ContainsFunc(text, unicode.IsControl) {
		c.ev.errorOnce(c.block.def, "Invalid value for "+name, "In this block, "+name+" is empty or has several "+
			"lines. Give it the key alone: credentials are taken from nowhere else.")
	}
	*s = spec.NewSecret(text)
}
