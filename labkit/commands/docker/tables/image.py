"""The command tables for images: names, operands and flags.

See `grammar.flags` for the format of a flag table.
"""

# ruff: noqa: E501 - help texts are wrapped when printed

from __future__ import annotations

from labkit.commands.grammar.tree import Command

IMAGE_COMMANDS = (
    Command(
        "image history",
        "[OPTIONS] IMAGE",
        "Show the build steps of an image",
        "image.manage:history",
        operands=(1, 1),
        spellings=("history",),
        completes="image",
        flags="""
    --format string   | Output format:
                      | 'table':            a table with column headers (default)
                      | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                      | 'json':             as JSON
                      | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                      | Use --format json to see the available fields
-H, --human           | Show sizes and times in readable units (default true)
    --no-trunc        | Show long values in full
    --platform string | Platform of the image, such as linux/arm64
-q, --quiet           | Print only IDs, for use in other commands
""",
    ),
    Command(
        "image import",
        "[OPTIONS] file|URL|- [REPOSITORY[:TAG]]",
        "Create an image from a tar archive of files",
        "image.archive:import_image",
        operands=(1, 2),
        spellings=("import",),
        flags="""
-c, --change list     | Apply a Dockerfile instruction to the image, such as 'CMD ["sh"]'
-m, --message string  | Message that describes the image
    --platform string | Platform of the image, such as linux/arm64
""",
    ),
    Command(
        "image inspect",
        "[OPTIONS] IMAGE [IMAGE...]",
        "Show the full details of images",
        "system.inspect:images",
        operands=(1, None),
        completes="image",
        flags="""
-f, --format string   | Output format:
                      | 'json':             as JSON
                      | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                      | Use --format json to see the available fields
    --platform string | Platform of the image, such as linux/arm64
""",
    ),
    Command(
        "image load",
        "[OPTIONS]",
        "Load images from an archive written by `docker save`",
        "image.archive:load",
        operands=(0, 0),
        spellings=("load",),
        flags="""
-i, --input string    | Read from this file instead of standard input
    --platform string | Use only this platform of the image, such as linux/arm64
-q, --quiet           | Do not show progress
""",
    ),
    Command(
        "image ls",
        "[OPTIONS] [REPOSITORY[:TAG]]",
        "List local images",
        "image.ls:list_images",
        operands=(0, 1),
        spellings=(
            "image list",
            "images",
        ),
        completes="image",
        flags="""
-a, --all           | Include untagged images and those of intermediate build steps
    --digests       | Also show each image's registry digest
-f, --filter filter | Show only matching entries, such as name=web or label=course
    --format string | Output format:
                    | 'table':            a table with column headers (default)
                    | 'table TEMPLATE':   a table from a Go template, such as 'table {{.Name}}\t{{.Status}}'
                    | 'json':             as JSON
                    | 'TEMPLATE':         a Go template, such as '{{.Name}}'
                    | Use --format json to see the available fields
    --no-trunc      | Show long values in full
-q, --quiet         | Print only IDs, for use in other commands
    --tree          | Show each image's platforms as a tree
""",
    ),
    Command(
        "image prune",
        "[OPTIONS]",
        "Remove dangling or unused images",
        "system.prune:images",
        operands=(0, 0),
        flags="""
-a, --all           | Remove every image that no container uses, even if tagged
    --filter filter | Remove only matching entries, such as until=24h or label=course
-f, --force         | Do not ask for confirmation
""",
    ),
    Command(
        "image pull",
        "[OPTIONS] NAME[:TAG|@DIGEST]",
        "Fetch an image from a registry",
        "image.manage:pull",
        operands=(1, 1),
        spellings=("pull",),
        completes="catalog",
        flags="""
-a, --all-tags              | Pull every tag of the repository
    --disable-content-trust | Do not verify the image's signature (default true)
    --platform string       | Platform of the image, such as linux/arm64
-q, --quiet                 | Print only the image name, without progress
""",
    ),
    Command(
        "image push",
        "[OPTIONS] NAME[:TAG]",
        "Send an image to a registry",
        "image.manage:push",
        operands=(1, 1),
        spellings=("push",),
        completes="image",
        flags="""
-a, --all-tags              | Push every tag of the repository
    --disable-content-trust | Do not sign the image (default true)
    --platform string       | Use only this platform of the image, such as linux/arm64
-q, --quiet                 | Print only the image name, without progress
""",
    ),
    Command(
        "image rm",
        "[OPTIONS] IMAGE [IMAGE...]",
        "Remove images by name or id",
        "image.manage:remove",
        operands=(1, None),
        spellings=(
            "image remove",
            "rmi",
        ),
        completes="image",
        flags="""
-f, --force            | Remove even an image with several tags or a stopped container
    --no-prune         | Keep the image's untagged parent images
    --platform strings | Use only this platform of the image, such as linux/arm64
""",
    ),
    Command(
        "image save",
        "[OPTIONS] IMAGE [IMAGE...]",
        "Write images to a tar archive for `docker load`",
        "image.archive:save",
        operands=(1, None),
        spellings=("save",),
        completes="image",
        flags="""
-o, --output string   | Write to this file instead of standard output
    --platform string | Use only this platform of the image, such as linux/arm64
""",
    ),
    Command(
        "image tag",
        "SOURCE_IMAGE[:TAG] TARGET_IMAGE[:TAG]",
        "Add another name or tag to an image",
        "image.manage:tag",
        operands=(2, 2),
        interspersed=False,
        spellings=("tag",),
        completes="image",
    ),
    Command(
        "manifest inspect",
        "[OPTIONS] MANIFEST",
        "Show an image's manifest from its registry",
        "registry.manifest:inspect",
        operands=(1, 1),
        flags="""
    --insecure | Allow a registry without HTTPS or with an untrusted certificate
-v, --verbose  | Also show layers and platforms
""",
    ),
    Command(
        "search",
        "[OPTIONS] TERM",
        "Find images that can be pulled",
        "image.manage:search",
        operands=(1, 1),
        flags="""
-f, --filter filter | Show only matching entries, such as name=web or label=course
    --format string | Format each result with a Go template, such as '{{.Name}}'
    --limit int     | Show at most this many results
    --no-trunc      | Show long values in full
""",
    ),
)
