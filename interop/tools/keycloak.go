package tools

import "path/filepath"

const keycloakVersion = "26.4.7"

// UnpackKeycloak unpacks Keycloak from Maven Central into dir, and returns the path of its start script.
func UnpackKeycloak(dir string) (string, error) {
	err := command("unpack Keycloak", "mvn", "-q", "-B", "-f", filepath.Join(SourceDir(), "pom.xml"), "dependency:copy",
		"-Dartifact=org.keycloak:keycloak-quarkus-dist:"+keycloakVersion+":tar.gz", "-DoutputDirectory="+dir)
	if err != nil {
		return "", err
	}
	archive := filepath.Join(dir, "keycloak-quarkus-dist-"+keycloakVersion+".tar.gz")
	return filepath.Join(dir, "bin/kc.sh"), command("unpack Keycloak", "tar", "-xf", archive, "-C", dir, "--strip-components=1")
}
