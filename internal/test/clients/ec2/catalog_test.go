package ec2

import (
	"crypto/sha1"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
	"golang.org/x/crypto/ssh"
)

func TestCatalog(t *testing.T) {
	a := newAccount(t, "catalog")
	zones := must(t, a.DescribeAvailabilityZones, nil).AvailabilityZones
	equal(t, "zones", fmt.Sprintln(len(zones), *zones[1].ZoneName, zones[1].State), "2 west available\n")
	equal(t, "region", *must(t, a.DescribeRegions, nil).Regions[0].RegionName, "anywhere-1")
	small := must(t, a.DescribeInstanceTypes, &sdk.DescribeInstanceTypesInput{
		InstanceTypes: []types.InstanceType{"m1.small"},
	}).InstanceTypes[0]
	equal(t, "size", fmt.Sprint(*small.VCpuInfo.DefaultVCpus, *small.MemoryInfo.SizeInMiB), "2 2048")
	refused(t, "InvalidInstanceType", a.DescribeInstanceTypes,
		&sdk.DescribeInstanceTypesInput{InstanceTypes: []types.InstanceType{"t2.micro"}})
	vpc := must(t, a.DescribeVpcs, &sdk.DescribeVpcsInput{Filters: filter("isDefault", "true")}).Vpcs[0]
	subnet := must(t, a.DescribeSubnets, &sdk.DescribeSubnetsInput{Filters: filter("vpc-id", *vpc.VpcId)}).Subnets[0]
	equal(t, "subnet", *subnet.CidrBlock, "10.20.0.0/16")
	equal(t, "default VPC", *vpc.VpcId, *must(t, a.DescribeAccountAttributes, &sdk.DescribeAccountAttributesInput{
		AttributeNames: []types.AccountAttributeName{"default-vpc"},
	}).AccountAttributes[0].AttributeValues[0].AttributeValue)
	equal(t, "addresses", len(must(t, a.DescribeAddresses, nil).Addresses), 0)
}

func TestKeyPairs(t *testing.T) {
	a := newAccount(t, "keypairs")
	made := must(t, a.CreateKeyPair, &sdk.CreateKeyPairInput{
		KeyName: new("made"), TagSpecifications: tagsFor("key-pair", "of", "ann"),
	})
	private, err := ssh.ParseRawPrivateKey([]byte(*made.KeyMaterial))
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(private)
	equal(t, "fingerprint", strings.ReplaceAll(*made.KeyFingerprint, ":", ""), fmt.Sprintf("%x", sha1.Sum(der)))
	signer, _ := ssh.NewSignerFromKey(private)
	public := ssh.MarshalAuthorizedKey(signer.PublicKey())
	must(t, a.ImportKeyPair, &sdk.ImportKeyPairInput{KeyName: new("sent"), PublicKeyMaterial: public})
	all := must(t, a.DescribeKeyPairs, &sdk.DescribeKeyPairsInput{IncludePublicKey: new(true)}).KeyPairs
	equal(t, "key pairs", fmt.Sprintln(*all[0].KeyFingerprint, textOf(all[0].Tags), all[1].KeyType, *all[1].PublicKey),
		fmt.Sprintln(*made.KeyFingerprint, "of=ann rsa", string(public)))
	refused(t, "InvalidKeyPair.Duplicate", a.ImportKeyPair,
		&sdk.ImportKeyPairInput{KeyName: new("made"), PublicKeyMaterial: public})
	refused(t, "InvalidKey.Format", a.ImportKeyPair,
		&sdk.ImportKeyPairInput{KeyName: new("bad"), PublicKeyMaterial: []byte(*made.KeyMaterial)})
	must(t, a.DeleteKeyPair, &sdk.DeleteKeyPairInput{KeyPairId: made.KeyPairId})
	must(t, a.DeleteKeyPair, &sdk.DeleteKeyPairInput{KeyName: new("made")})
	refused(t, "InvalidKeyPair.NotFound", a.DescribeKeyPairs, &sdk.DescribeKeyPairsInput{KeyNames: []string{"made"}})
}

func TestImages(t *testing.T) {
	a := newAccount(t, "images")
	in := a.launch(1)
	id := a.run(in)[0]
	create := &sdk.CreateImageInput{
		InstanceId: &id, Name: new("web 1.0"), Description: new("golden"),
		TagSpecifications: tagsFor("image", "a", "b"),
	}
	made := must(t, a.CreateImage, create).ImageId
	if err := sdk.NewImageAvailableWaiter(a, func(o *sdk.ImageAvailableWaiterOptions) {
		o.MinDelay, o.MaxDelay = pause, 5*pause
	}).Wait(t.Context(), &sdk.DescribeImagesInput{ImageIds: []string{*made}}, patience); err != nil {
		t.Fatal(err)
	}
	own := must(t, a.DescribeImages, &sdk.DescribeImagesInput{Owners: []string{"self"}}).Images
	equal(t, "own images", fmt.Sprintln(len(own), *own[0].Name, *own[0].Description, *own[0].Public,
		textOf(own[0].Tags)),
		"1 web 1.0 golden false a=b\n")
	refused(t, "InvalidAMIName.Duplicate", a.CreateImage, create)
	refused(t, "UnauthorizedOperation", a.DeregisterImage, &sdk.DeregisterImageInput{ImageId: in.ImageId})
	in = withoutToken(in)
	in.ImageId = made
	equal(t, "the copy's image", *a.instance(a.run(in)[0]).ImageId, *made)
	must(t, a.DeregisterImage, &sdk.DeregisterImageInput{ImageId: made})
	refused(t, "InvalidAMIID.NotFound", a.DescribeImages, &sdk.DescribeImagesInput{ImageIds: []string{*made}})
}
