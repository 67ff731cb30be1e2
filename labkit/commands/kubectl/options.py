"""Flags that several commands of `kubectl` share."""

from __future__ import annotations

OPTIONS = """\
    --as string                    | Impersonate this user for the operation
    --as-group list                | Impersonate this group too; requires --as, and can be repeated
    --as-uid string                | Impersonate this UID too; requires --as
    --certificate-authority string | The path of the CA certificate that signed the server's
    --client-certificate string    | The path of a client certificate to authenticate with
    --client-key string            | The path of the client certificate's private key
    --cluster string               | The name of the kubeconfig cluster to connect to
    --context string               | Use this kubeconfig context instead of the current one
    --insecure-skip-tls-verify     | Do not verify the server's certificate (insecure)
    --kubeconfig string            | The path of the kubeconfig file to use
-n, --namespace string             | The namespace to run the command in
    --request-timeout string       | The timeout of each API request, such as 10s
-s, --server string                | The URL of the API server, instead of the kubeconfig's
    --token string                 | A bearer token; other users can read it in the process list
    --user string                  | The name of the kubeconfig user to authenticate as
-v, --v int                        | Log API requests: 6 URLs, 7 also headers, 8 and 9 also bodies
"""
OUTPUT = """\
-o, --output string | Output format: wide, yaml, kyaml, json, name, jsonpath=…, custom-columns=…
"""
TEMPLATE = """\
    --template string | The template for -o go-template, which it implies, or for -o jsonpath
"""
LOCAL = """\
    --local | Work on the manifests of -f without contacting the server
"""
RECORD = """\
    --record | Deprecated: store this command line as the change cause
"""
SELECTOR = """\
-l, --selector string | Select objects by label, such as app=web,tier!=test
"""
SUBRESOURCE = """\
    --subresource string | Work on this subresource instead: status, scale or resize
"""
DRY_RUN = """\
    --dry-run string | Change nothing: client only prints the object, server also validates it
"""
FILES = """\
-f, --filename strings | Manifest files, directories or URLs; - reads stdin
-k, --kustomize string | A directory with a kustomization.yaml to build
-R, --recursive        | Also read the subdirectories of directories given with -f
"""
CREATE_FLAGS = (
    DRY_RUN
    + OUTPUT
    + """\
    --save-config          | Store the manifest in an annotation for a later apply
    --validate string      | How to treat unknown fields: strict (fail), warn or ignore
    --field-manager string | The name recorded as the owner of the fields that are set
"""
)
UPDATE_FLAGS = (
    FILES
    + SELECTOR
    + LOCAL
    + DRY_RUN
    + OUTPUT
    + RECORD
    + "    --all | Select all objects of the given type in the namespace\n"
)
"""The flags of the commands that patch a selection of objects."""
SHOW_MANAGED_FIELDS = """\
    --show-managed-fields | Include metadata.managedFields in JSON and YAML output
"""
AT_LEAST_ONE = (1, None)
