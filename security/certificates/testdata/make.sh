#!/bin/sh
# Makes the stores that the tests read, with Java's keytool and with openssl, as users of Kafka do.
set -eu
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12 ./*.pem
make() { keytool "$@" -noprompt -storepass "store secret" 2>/dev/null; }
key="-genkeypair -keyalg EC -groupname secp256r1 -validity 36500"
for type in jks pkcs12; do
	end=$([ $type = jks ] && echo jks || echo p12)
	secret=$([ $type = jks ] && echo "key secret" || echo "store secret")
	make $key -alias ca -dname "CN=Test Authority" -ext bc:c -keystore ca.$end -storetype $type -keypass "$secret"
	make $key -alias server -dname "CN=broker.example.org,OU=Kafka,O=Example" -keystore keys.$end -storetype $type -keypass "$secret"
	make -certreq -alias server -keystore keys.$end -keypass "$secret" |
		make -gencert -alias ca -ext san=dns:broker.example.org -validity 36500 -keystore ca.$end -keypass "$secret" -rfc >signed.pem
	make -exportcert -alias ca -keystore ca.$end -rfc >ca.pem
	# The certificate of the authority comes first into both stores, as in Kafka's documentation.
	make -importcert -alias CARoot -file ca.pem -keystore keys.$end
	make -importcert -alias server -file signed.pem -keystore keys.$end -keypass "$secret"
	make -importcert -alias CARoot -file ca.pem -keystore trust.$end -storetype $type
	rm ca.$end signed.pem
done
openssl pkcs12 -in keys.p12 -passin "pass:store secret" -nodes -nocerts | openssl pkcs8 -topk8 -v2 aes-256-cbc -passout "pass:key secret" -out encrypted.pem
openssl pkcs12 -in keys.p12 -passin "pass:store secret" -nokeys >>encrypted.pem

# The same key under each scheme that Java reads, and under scrypt.
ossl() { command=$1; shift; openssl "$command" -provider legacy -provider default "$@"; }
openssl pkcs12 -in keys.p12 -passin "pass:store secret" -nodes -out plain.pem
for scheme in MD5-DES SHA1-3DES SHA1-RC2-40 SHA1-RC2-128 SHA1-RC4-40 SHA1-RC4-128; do
	ossl pkcs8 -topk8 -in plain.pem -v1 PBE-$scheme -passout "pass:key secret"
done >schemes.pem
for scheme in "aes128 -v2prf hmacWithSHA1" "aes192 -v2prf hmacWithSHA224" "aes256 -v2prf hmacWithSHA384" "aes256 -v2prf hmacWithSHA512" \
	"aes256 -v2prf hmacWithSHA512-256" des3 "aes256 -scrypt"; do
	ossl pkcs8 -topk8 -in plain.pem -v2 $scheme -passout "pass:key secret"
done >>schemes.pem

p12() { out=$1; shift; ossl pkcs12 -export -in plain.pem -out "$out" "$@"; }
p12 openssl.p12 -passout "pass:store secret"
p12 legacy.p12 -passout "pass:store secret" -legacy
p12 empty.p12 -passout pass:
p12 legacy-empty.p12 -passout pass: -legacy
p12 open.p12 -passout "pass:store secret" -certpbe NONE -keypbe NONE -nomac
p12 umlaut.p12 -passout "pass:geheimnüs" -macalg sha512
rm plain.pem

# A store with the key of an authority and a secret key before that of the server.
make $key -alias another -dname "CN=Another Authority" -ext bc:c -keystore several.p12
make -genseckey -alias secret -keyalg AES -keysize 128 -keystore several.p12
make -importkeystore -srckeystore keys.p12 -srcstorepass "store secret" -destkeystore several.p12

# keytool ignores -keypass for PKCS12, and refuses empty passwords. Programs write both.
cat >Write.java <<'END'
import java.io.*;
import java.security.*;

class Write {
	public static void main(String[] args) throws Exception {
		write("PKCS12", "two-passwords.p12", "store secret", "key secret");
		write("PKCS12", "java-empty.p12", "", "");
		write("JKS", "empty.jks", "", "");
		write("JKS", "umlaut.jks", "geheimn\u00fcs", "geheimn\u00fcs");
	}

	static void write(String type, String file, String password, String keyPassword) throws Exception {
		char[] old = "store secret".toCharArray();
		KeyStore from = KeyStore.getInstance(new File("keys.p12"), old), to = KeyStore.getInstance(type);
		to.load(null, null);
		to.setKeyEntry("server", from.getKey("server", old), keyPassword.toCharArray(), from.getCertificateChain("server"));
		to.setCertificateEntry("ca", from.getCertificate("caroot"));
		to.store(new FileOutputStream(file), password.toCharArray());
	}
}
END
java Write.java
rm Write.java

# Authorities that Java reads and crypto/x509 does not, by default or at all.
odd() { openssl req -x509 -newkey ec -nodes -keyout /dev/null -days 36500 "$@" 2>/dev/null; }
odd -pkeyopt ec_paramgen_curve:P-256 -subj /CN=Negative -set_serial -5 >odd.pem
odd -pkeyopt ec_paramgen_curve:brainpoolP256r1 -subj /CN=Brainpool >>odd.pem
