package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// secure adds TLS and SASL, as the variables of ../README.md describe them.
func secure(config *sarama.Config) {
	if strings.HasSuffix(os.Getenv("COMPAT_PROTOCOL"), "SSL") {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, tlsConfig()
	}
	sasl := &config.Net.SASL
	sasl.Mechanism = sarama.SASLMechanism(os.Getenv("COMPAT_MECHANISM"))
	sasl.Enable = sasl.Mechanism != ""
	sasl.User, sasl.Password = os.Getenv("COMPAT_USER"), os.Getenv("COMPAT_PASSWORD")
	sasl.TokenProvider = fixedToken(os.Getenv("COMPAT_TOKEN"))
	hash := scram.SHA256
	if sasl.Mechanism == sarama.SASLTypeSCRAMSHA512 {
		hash = scram.SHA512
	}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramExchange{hash: hash} }
}

type fixedToken string

func (t fixedToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// scramExchange is needed because sarama leaves SCRAM to another library.
type scramExchange struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (s *scramExchange) Begin(user, password, actFor string) error {
	s.ClientConversation = must(s.hash.NewClient(user, password, actFor)).NewConversation()
	return nil
}

func tlsConfig() *tls.Config {
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("COMPAT_CA"))))
	keystore := os.Getenv("COMPAT_KEYSTORE")
	certificate := must(tls.LoadX509KeyPair(keystore, keystore))
	return &tls.Config{RootCAs: authorities, Certificates: []tls.Certificate{certificate}}
}
