package ec2

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

// attrFingerprint is kept for an RSA key that was made here, because EC2 derives that one from the private key.
const attrFingerprint = "ec2:fingerprint"

// describeKey returns the type of a key pair and the fingerprint that EC2 would show.
func describeKey(k cloud.Item[spec.Keypair]) (keyType, fingerprint string) {
	key := cloud.ParsePublicKey(k.Block.PublicKey)
	if key == nil {
		return "", ""
	}
	if plain, ok := key.(ssh.CryptoPublicKey); ok && key.Type() == ssh.KeyAlgoRSA {
		der, _ := x509.MarshalPKIXPublicKey(plain.CryptoPublicKey()) // RSA keys always encode
		sum := md5.Sum(der)
		return cloud.KeyRSA, cmp.Or(k.Attribute(attrFingerprint), withColons(sum[:]))
	}
	sum := sha256.Sum256(key.Marshal())
	return strings.TrimPrefix(key.Type(), "ssh-"), base64.StdEncoding.EncodeToString(sum[:])
}

func withColons(sum []byte) string { return strings.ReplaceAll(fmt.Sprintf("% x", sum), " ", ":") }

var keyListing = listing{kind: keyPairs, set: "keySet", ids: "KeyPairId", names: "KeyName", filters: map[string]string{
	"key-name": "keyName", "key-pair-id": "keyPairId", "fingerprint": "keyFingerprint", "key-type": "keyType",
}}

func (r *request) keyFields(k cloud.Item[spec.Keypair]) fields {
	keyType, fingerprint := describeKey(k)
	return fields{
		"keyPairId", keyPairs.id(k.ID), "keyName", k.Name, "keyFingerprint", fingerprint, "keyType", keyType,
		"createTime", k.Created, "tagSet", tagSet(r.ownTags(k.Object)),
	}
}

func (r *request) describeKeyPairs(ctx context.Context) (fields, error) {
	var rows []row
	for _, k := range r.KeypairsByName() {
		rows = append(rows, row{id: keyPairs.id(k.ID), name: k.Name, order: k.Name, describe: func() fields {
			if r.flag("IncludePublicKey") {
				return append(r.keyFields(k), "publicKey", cloud.PublicKeyAsSent(k))
			}
			return r.keyFields(k)
		}})
	}
	return r.answer(ctx, keyListing, rows)
}

func (r *request) createKeyPair(ctx context.Context) (fields, error) {
	if err := r.need("KeyName"); err != nil {
		return nil, err
	}
	keyType := cmp.Or(r.get("KeyType"), cloud.KeyRSA)
	public, private, err := cloud.GenerateKey(keyType)
	if err != nil {
		return nil, err
	}
	attributes := map[string]string{}
	if keyType == cloud.KeyRSA {
		key, unread := ssh.ParseRawPrivateKey([]byte(private))
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err = cmp.Or(unread, err); err != nil {
			return nil, err
		}
		sum := sha1.Sum(der)
		attributes[attrFingerprint] = withColons(sum[:])
	}
	made, err := r.addKeyPair(ctx, public, attributes)
	return append(made, "keyMaterial", private), err
}

func (r *request) importKeyPair(ctx context.Context) (fields, error) {
	public, err := r.decoded("PublicKeyMaterial")
	if err = cmp.Or(r.need("KeyName", "PublicKeyMaterial"), err); err != nil {
		return nil, err
	}
	if cloud.ParsePublicKey(public) == nil {
		return nil, fail("InvalidKey.Format", "Key is not in valid OpenSSH public key format.")
	}
	return r.addKeyPair(ctx, public, nil)
}

func (r *request) addKeyPair(ctx context.Context, public string, attributes map[string]string) (fields, error) {
	tags, err := r.newTags(keyPairs)
	if err != nil {
		return nil, err
	}
	k, err := r.ImportKeypair(ctx, r.get("KeyName"), public, withTags(attributes, tags))
	if err != nil {
		own := codes{cloud.Duplicate: "InvalidKeyPair.Duplicate", cloud.OverQuota: "KeyPairLimitExceeded"}
		return nil, own.apply(err)
	}
	return r.keyFields(k), nil
}

// deleteKeyPair succeeds for an unknown name, as in EC2.
func (r *request) deleteKeyPair(ctx context.Context) (fields, error) {
	var k cloud.Item[spec.Keypair]
	var err error
	switch id, name := r.get("KeyPairId"), r.get("KeyName"); {
	case id != "" && name != "":
		err = fail("InvalidParameterCombination", "Specify KeyName or KeyPairId, not both.")
	case id != "":
		k, err = find(keyPairs, r.KeypairsByName(), id)
	case name == "":
		err = r.need("KeyName")
	default:
		if k, err = r.Keypair(name); err != nil && cloud.AsError(err).Kind == cloud.NotFound {
			return succeeded(nil)
		}
	}
	if err == nil {
		err = r.requireOwn(keyPairs, keyPairs.id(k.ID), k.Address)
	}
	if err != nil {
		return nil, err
	}
	return fields{"return", true, "keyPairId", keyPairs.id(k.ID)}, r.DeleteKeypair(ctx, k.Name)
}
